package e2e_test

import (
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const losesClients = "away from its clients of the last minute"

// useOnce has the lab's client send one message, and close its socket. With TCP, it waits for the answer.
func (l *lab) useOnce(c *netlab.Conn, to string) {
	l.t.Helper()
	c.To = netip.MustParseAddrPort(to)
	err := c.Open(l.client)
	if err == nil {
		defer c.Close()
		if c.UDP {
			err = c.Send(patience)
		} else {
			err = c.Ping(patience)
		}
	}
	if err != nil {
		l.t.Fatalf("%s: %v", c, err)
	}
}

// mustSpare checks that apply refuses a table for the clients of a service.
func (n *node) mustSpare(service, table string) {
	n.lab.t.Helper()
	out, code := n.haInput(table, "apply", "--yes", "-f", "-")
	if code != 1 || !strings.Contains(out, service+": ") || !strings.Contains(out, losesClients) || !strings.Contains(out, "add --allow-deletes") {
		n.lab.t.Fatalf("%s: exit status %d, want a refusal for %s:\n%s", n.name, code, service, out)
	}
}

// checkClientsStopApply mistypes the ports of a group's services, on the director that does not own it.
func (l *lab) checkClientsStopApply() {
	table := `services:
- {service: "tcp://10.9.0.100:80", snat: auto, ` + natServers + `}
- {service: "tcp+udp://10.9.0.100:82,7005", snat: auto, ` + natServers + `}
- {service: "tcp://10.9.0.100:90", snat: auto, ` + natServers + "}\n"
	l.edit(strings.ReplaceAll(table, ":90", ":91"))
	standby := l.others(l.awaitOwners(l.groups...)[l.groups[0]])[0]
	table += l.groupKeys
	standby.mustApply(table, "apply", "--yes", "-f", "-") // nobody has used that port

	l.useOnce(&netlab.Conn{Graceful: true}, "10.9.0.100:80")
	l.useOnce(&netlab.Conn{Graceful: true}, "10.9.0.100:7005")
	standby.mustSpare("tcp://10.9.0.100:80", strings.Replace(table, ":80", ":81", 1))
	standby.mustSpare("tcp+udp://10.9.0.100:82,7005", strings.Replace(table, ",7005", ",7006", 1))
}

// TestRecentClientsStopApply deletes each kind of service just after its last client, after the loss of the owner, and a
// minute later.
func TestRecentClientsStopApply(t *testing.T) {
	// In make test-all, TestDeletedServerLeaves has short connections and a port list.
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	const (
		web       = "tcp://10.9.0.100:80"
		reset     = "tcp://[2001:db8::100]:80"
		flows     = "udp://10.9.0.100:53"
		onePacket = "udp://10.9.0.100:54"
		list      = "udp://10.9.0.100:60-62"
		mark      = "fwmark://7"
		table     = `vips: [10.9.0.100, "2001:db8::100"]
checks: {path: {tcp: {}, through: service, interval: 1s}}
services:
- {service: "` + web + `", checks: [path], destinations: [10.9.0.21]}
- {service: "` + reset + `", destinations: ["2001:db8::21"]}
- {service: "` + flows + `", destinations: [10.9.0.21]}
- {service: "` + onePacket + `", flags: [one-packet], destinations: [10.9.0.21]}
- {service: "` + list + `", destinations: [10.9.0.21]}
- {service: "` + mark + `", destinations: [10.9.0.21]}
`
	)
	typos := map[string]string{
		web: "tcp://10.9.0.100:81", reset: "tcp://[2001:db8::100]:81", flows: "udp://10.9.0.100:55", onePacket: "udp://10.9.0.100:56",
		list: "udp://10.9.0.100:60,62", mark: "fwmark://8",
	}
	mistyped := func(service string) string { return strings.Replace(table, service, typos[service], 1) }

	l := newLab(t, threeNodes, withVIPs, youngServers, slowly)
	for _, n := range l.nodes {
		l.net().Sysctl(n.ns, "net.ipv4.conf.eth0.accept_local=1")
		l.runIn(n.ns, "nft", "table ip marks { chain in { type filter hook prerouting priority -150; udp dport 87 meta mark set 7; }; }")
	}
	l.startWith(table)
	owner := l.awaitSynced()
	standby := l.others(owner)[0]
	warns := func(table string) error {
		out, code := standby.haInput(table, "plan", "-f", "-")
		if code != 0 {
			t.Fatalf("plan: exit status %d: %s", code, out)
		}
		return unless(strings.Contains(out, "in the last minute") || strings.Contains(out, losesClients), "no warning:\n%s", out)
	}

	l.useOnce(&netlab.Conn{Graceful: true}, "10.9.0.100:80")
	l.useOnce(&netlab.Conn{}, "[2001:db8::100]:80")
	for _, port := range []string{"53", "54", "61", "87"} {
		l.useOnce(&netlab.Conn{UDP: true}, "10.9.0.100:"+port)
	}
	l.await("counted packet", func() error { return warns(mistyped(onePacket)) })
	time.Sleep(15 * time.Second) // the kernels forget a connection 10 s after its reset
	for service := range typos {
		standby.mustSpare(service, mistyped(service))
	}
	for _, harmless := range [][2]string{{list, "udp://10.9.0.100:60,61"}, {flows, "udp://10.9.0.100:52,53"}, {mark, "udp://10.9.0.100:87"}} {
		if warns(strings.Replace(table, harmless[0], harmless[1], 1)) == nil {
			t.Errorf("%s is said to lose clients by becoming %s", harmless[0], harmless[1])
		}
	}

	l.changePort(owner.ns, "eth0", netlink.LinkSetDown)
	owner.kill(syscall.SIGKILL)
	l.await("new owner", func() error {
		out, code := standby.haInput(table, "apply", "-f", "-", "--wait", "none")
		return unless(code == 0, "%s", out)
	})
	for _, service := range []string{web, flows, list, mark} {
		standby.mustSpare(service, mistyped(service))
	}
	if warns(mistyped(onePacket)) != nil {
		t.Error("a service without copies counts as idle just after the loss of its owner")
	}

	// The kernels keep the entries for at least two minutes, and the probes add more.
	all := table
	for service, typo := range typos {
		all = strings.Replace(all, service, typo, 1)
	}
	l.awaitWithin(80*time.Second, "idle services", func() error { return unless(warns(all) != nil, "plan still warns") })
	standby.mustApply(mistyped(web), "apply", "--yes", "-f", "-", "--wait", "none")
}
