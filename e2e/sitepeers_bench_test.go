package e2e_test

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// startKeepalivedSite starts a pair of keepalived with the kernel's sync daemons. Masquerade stands for snat.
func startKeepalivedSite(b *testing.B, load steadyLoad) *site {
	s := newSite(b, load, keepalivedPair)
	kind := map[string]string{"droute": "DR", "masq": "NAT", "snat": "NAT"}[load.method]
	service := func(address netip.AddrPort, servers ...netip.AddrPort) string {
		text := fmt.Sprintf("virtual_server %s %d {\nlb_algo rr\nlb_kind %s\nprotocol TCP\n", address.Addr(), address.Port(), kind)
		for _, server := range servers {
			text += fmt.Sprintf("real_server %s %d {\n}\n", server.Addr(), server.Port())
		}
		return text + "}\n"
	}
	s.keepalived.services = service(floodService, playedServersOf(load.method)...) + service(siteService, siteServer)

	for _, n := range s.nodes {
		n.ipvsadm("--set", fmt.Sprint(int(siteTimeout.Seconds())), "0", "0")
		if load.method == "snat" {
			s.net().Sysctl(n.ns, "net.ipv4.vs.conntrack=1")
			s.runIn(n.ns, "nft", "table ip own { chain postrouting { type nat hook postrouting priority srcnat; ct original ip daddr "+pairVIP+" masquerade; }; }")
		}
	}

	s.keepalived.start()
	s.serveFrom(s.keepalived.owner())
	return s
}

// conntrackdConfig is the mode FTFW, with the cheapest filter that its manual offers, and with room for all entries.
const conntrackdConfig = `Sync {
	Mode FTFW {
	}
	Multicast {
		IPv4_address 225.0.0.50
		Group 3780
		IPv4_interface %[1]s
		Interface eth0
		SndSocketBuffer 1249280
		RcvSocketBuffer 1249280
		Checksum on
	}
}
General {
	HashSize 262144
	HashLimit 1048576
	LockFile %[2]s/conntrackd.lock
	UNIX {
		Path %[2]s/conntrackd.ctl
	}
	NetlinkBufferSize 2097152
	NetlinkBufferSizeMaxGrowth 8388608
	Filter From Kernelspace {
		Protocol Accept {
			TCP
		}
		State Accept {
			ESTABLISHED CLOSED TIME_WAIT CLOSE_WAIT for TCP
		}
	}
}
`

// startConntrackdSite is like startKeepalivedSite, but conntrackd copies the translations to the standby's cache.
func startConntrackdSite(b *testing.B, load steadyLoad) *site {
	s := startKeepalivedSite(b, load)
	program := os.Getenv("IPVS_HA_CONNTRACKD")
	config := func(n *node) string { return n.dir + "/conntrackd.conf" }

	for _, n := range s.nodes {
		must(b, os.WriteFile(config(n), fmt.Appendf(nil, conntrackdConfig, n.address, n.dir), 0o600))
		daemon := exec.Command(program, "-C", config(n))
		s.net().Do(n.ns, daemon.Start)
		b.Cleanup(func() {
			_ = daemon.Process.Kill()
			_ = daemon.Wait()
		})
		must(b, os.WriteFile(n.conntrackdPIDFile(), []byte(strconv.Itoa(daemon.Process.Pid)), 0o600))

		s.await("conntrackd on "+n.name, func() error { return exec.Command(program, "-C", config(n), "-s").Run() })
	}

	s.translations = func(n *node) (count int) {
		_, external, _ := strings.Cut(s.runIn(n.ns, program, "-C", config(n), "-s"), "cache external:")
		_, number, _ := strings.Cut(external, "current active connections:")
		_, err := fmt.Sscan(number, &count)
		must(b, err)
		return count
	}
	return s
}
