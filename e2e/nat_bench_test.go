package e2e_test

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// BenchmarkNAT measures source NAT, and prints a table for docs/reference/measurements.md.
func BenchmarkNAT(b *testing.B) {
	timed(b)
	var f figureTable
	defer f.print(b, "of")
	b.Run("loss", func(b *testing.B) {
		b.Run("ipvs-ha", func(b *testing.B) {
			slacken(b)
			s := newLab(b, aPair, sourceNAT, slowly)
			s.ports = s.ports[:1]
			if lost := s.measureNATLoss(b, &f, "ipvs-ha, a pair", s.startWith(natPortTable)); len(lost) > 0 {
				b.Error(lost)
			}
			s.checkMessages()
		})
		b.Run("masquerade", func(b *testing.B) { benchKeepalivedNAT(b, &f, "masquerade", "masquerade") })
		b.Run("snat", func(b *testing.B) { benchKeepalivedNAT(b, &f, "snat ip to "+pairVIP, "snat ip6 to "+pairVIP6) })
	})
	b.Run("crowd", func(b *testing.B) {
		for _, load := range crowdLoads {
			b.Run(load.name, func(b *testing.B) { benchNATCrowd(b, &f, load) })
		}
	})
	b.Run("rate", func(b *testing.B) {
		span, err := time.ParseDuration(os.Getenv("IPVS_HA_MINUTES") + "m")
		if err != nil {
			b.Fatalf("MINUTES: %v", err)
		}
		sources, err := strconv.Atoi(os.Getenv("IPVS_HA_SOURCES"))
		if err != nil || sources < 1 || sources > 64 {
			b.Fatal("SOURCES must be a number of addresses from 1 to 64")
		}
		for text := range strings.FieldsSeq(os.Getenv("IPVS_HA_RATES")) {
			rate, err := strconv.Atoi(text)
			if err != nil || rate < 1 {
				b.Fatalf("RATES: %q is no number of connections a second", text)
			}
			b.Run(text, func(b *testing.B) { benchNATRate(b, &f, rate, sources, span) })
		}
	})
}

func benchKeepalivedNAT(b *testing.B, f *figureTable, rule, rule6 string) {
	s := newLab(b, keepalivedPair, sourceNAT)
	s.measureNATLoss(b, f, "keepalived, `"+rule+"`", s.startKeepalivedNAT(rule, rule6))
}

// startKeepalivedNAT gives keepalived the services of natPortTable, and its hosts these statements of nftables.
func (l *lab) startKeepalivedNAT(rule, rule6 string) (owner *node) {
	k := l.keepalived
	k.more, k.services = pairVIP6+"/128\n", ""
	for family := range 2 {
		for _, protocol := range []string{"TCP", "UDP"} {
			k.services += fmt.Sprintf("virtual_server %s 80 {\nlb_algo rr\nlb_kind NAT\nprotocol %s\nreal_server %s 80 {\n}\nreal_server %s 80 {\n}\n}\n",
				natAddress(family, 100), protocol, natAddress(family, 21), natAddress(family, 22))
		}
	}
	l.ports = l.ports[:1]
	for _, n := range k.nodes {
		k.net().Sysctl(n.ns, "net.ipv4.vs.conntrack=1")
		k.runIn(n.ns, "nft", fmt.Sprintf(`table inet own { chain postrouting { type nat hook postrouting priority srcnat
			ct original ip daddr %s %s
			ct original ip6 daddr %s %s; }; }`, pairVIP, rule, pairVIP6, rule6))
	}
	k.start()
	l.awaitTranslated()
	return k.owner()
}

// sizeConntrack is limitConntrack with one bucket for each entry, as the kernel has by default. With more, it finds
// nothing to evict. The entries that earlier labs have left must fit into those buckets too.
func (l *lab) sizeConntrack(entries int) {
	l.t.Helper()
	l.setGlobally("net/netfilter/nf_conntrack_buckets", entries)
	l.limitConntrack(entries)
}

// A crowdLoad is too much for a conntrack table that cannot grow, or for the ports of two servers.
type crowdLoad struct {
	name          string
	entries       int
	clients, syns int // a second
	lasts         time.Duration
}

var crowdLoads = []crowdLoad{
	{"closed", 2048, 30, 0, 100 * time.Second}, // like 960 a second with 65,536 entries
	{"slow flood", 2048, 30, 100, 40 * time.Second},
	{"fast flood", 2048, 30, 2000, 20 * time.Second},
	{"ports", 262_144, 10, 3000, 50 * time.Second},
}

// benchNATCrowd counts the clients that keepalived with masquerade and snat serve. Then the VIPs move twice.
func benchNATCrowd(b *testing.B, f *figureTable, load crowdLoad) {
	row := fmt.Sprintf("%d clients and %d lone SYNs a second, with %d conntrack entries", load.clients, load.syns, load.entries)
	measure := func(b *testing.B, s *lab, name string) int64 {
		if load.syns > 0 {
			s.sendSYNs(load.syns)
		}
		c := s.visit(s.lasting(load.lasts), load.clients)
		f.add(b, row, name, "%s", c)
		return c.served.Load()
	}

	var peer int64
	b.Run("keepalived", func(b *testing.B) {
		s := newLab(b, keepalivedPair, sourceNAT)
		s.sizeConntrack(load.entries)
		s.startKeepalivedNAT("masquerade", "masquerade")
		peer = measure(b, s, "keepalived, `masquerade`")
	})

	b.Run("ipvs-ha", func(b *testing.B) {
		slacken(b)
		s := newLab(b, aPair, sourceNAT, slowly)
		s.ports = s.ports[:1]
		s.sizeConntrack(load.entries)
		owner := s.startWith(crowdTable)
		held := s.openFlows(48)
		if served := measure(b, s, "ipvs-ha, a pair"); served*100 < peer*99 {
			missed(b, "snat must serve 99 %% of the clients that keepalived serves")
		}
		status, _ := owner.ha("status")
		b.Logf("the agents have used %s and %s\n%s", owner.processorTime(), s.others(owner)[0].processorTime(), status)

		go s.visit(b.Context(), load.clients)
		heir := s.others(owner)[0]
		heir.mustHA("transfer", heir.name)
		s.mustWork("transfer", held)
		s.awaitOwners(api.DefaultGroup)
		s.cutPower(heir, held)
	})
}

// measureNATLoss cuts the link of the active director when flows have had enough packets and time for any sync daemon.
func (l *lab) measureNATLoss(b *testing.B, f *figureTable, name string, active *node) (lost []error) {
	held := l.openFlows(natHeld)
	for range 4 {
		if _, lost := netlab.Lost(held, deadAfter); len(lost) > 0 {
			b.Fatalf("before the loss: %v", lost)
		}
	}
	time.Sleep(2 * mature)
	l.net().Cable(active.ns, false)
	l.awaitTranslated()
	_, lost = netlab.Lost(held, deadAfter)
	streams := 0
	for _, err := range lost {
		if strings.HasPrefix(err.Error(), "tcp") {
			streams++
		}
	}
	l.programs.mu.Lock()
	defer l.programs.mu.Unlock()
	f.add(b, "host loss", name, "%d of %[3]d TCP connections and %[2]d of %[3]d UDP flows survive; %[4]d messages reach another client",
		natHeld/2-streams, natHeld/2-len(lost)+streams, natHeld/2, len(l.programs.strays))
	return lost
}

// closeAtOnce starts a server that closes each connection, and has room for all of them in TIME_WAIT.
func (l *lab) closeAtOnce(ns, address string) {
	l.net().Sysctl(ns, "net.ipv4.tcp_max_tw_buckets=4194304")
	listener := netlab.Open(l.net(), ns, func() (net.Listener, error) { return net.Listen("tcp4", address) })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_ = conn.Close()
		}
	}()
}

// benchNATRate opens connections to one port of one server, each from a new address and port. A connection fails
// unless it is established within 0.2 s. The server closes first, and so keeps each source in TIME_WAIT.
func benchNATRate(b *testing.B, f *figureTable, rate, sources int, span time.Duration) {
	const firstPort, ports = 1024, 64_512
	slacken(b)
	s := newLab(b, aPair, sourceNAT, slowly, withNice(5)) // urgent agents would take the only processor from client and server
	s.ports = nil
	s.limitConntrack(sources << 18) // only the ports shall run out
	s.closeAtOnce(s.natServers[0], ":81")
	pool, snat := pairVIP, "auto"
	for i := 1; i < sources; i++ {
		pool += ", " + natAddress(0, 100+i).String()
		snat = "[" + pool + "]"
	}
	active := s.startWith(fmt.Sprintf(`vips: [%s]
services:
  - {service: 'tcp://10.9.0.100:80', snat: %s, destinations: [{address: 10.9.0.21, forward: masq}]}
  - {service: 'tcp://10.9.0.100:81', snat: %[2]s, destinations: [{address: 10.9.0.21, forward: masq}]}
`, pool, snat))
	s.awaitEcho(s.client, pairVIP)

	type attempt struct {
		socket int
		began  time.Time
	}
	var (
		waiting       []attempt
		made, failed  int
		refused       int           // of failed
		first         time.Duration // failure
		began         = time.Now()
		server        = &unix.SockaddrInet4{Addr: netip.MustParseAddr(pairVIP).As4(), Port: 81}
		failure, most = error(nil), 0
	)
	settle := func(age time.Duration) {
		for ; len(waiting) > 0 && time.Since(waiting[0].began) >= age; waiting = waiting[1:] {
			if _, err := unix.Getpeername(waiting[0].socket); err == nil {
				made++
			} else {
				at := waiting[0].began.Sub(began)
				failed, first = failed+1, cmp.Or(first, at)
				if reason, _ := unix.GetsockoptInt(waiting[0].socket, unix.SOL_SOCKET, unix.SO_ERROR); reason != 0 {
					refused++
				}
			}
			_ = unix.Close(waiting[0].socket)
		}
	}
	const lifetime = 200 * time.Millisecond
	ctx, cancel := context.WithTimeout(b.Context(), span)
	defer cancel()
	err := netlab.Enter(s.client, func() error {
		atRate(ctx, rate, func(i int) {
			settle(lifetime)
			socket, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
			if err == nil {
				err = unix.Bind(socket, &unix.SockaddrInet4{Addr: natAddress(0, 61+i%natClients).As4(), Port: firstPort + i/natClients%ports})
			}
			if err == nil {
				err = unix.Connect(socket, server)
			}
			if err != nil && err != unix.EINPROGRESS {
				failure = err
				cancel()
			}
			if waiting = append(waiting, attempt{socket, time.Now()}); i%rate == 0 {
				most = max(most, active.tracked())
			}
			if i%(5*rate) == 0 {
				b.Logf("after %.1f s, %d of %d have failed, %d of them with an error", time.Since(began).Seconds(), failed, i, refused)
			}
		})
		return failure
	})
	must(b, err)
	time.Sleep(lifetime)
	settle(0)
	figure := fmt.Sprintf("%.0f a second; %d of %d fail", float64(made)/span.Seconds(), failed, made+failed)
	if failed > 0 {
		figure += fmt.Sprint(", the first after ", first.Round(time.Second))
	}
	f.add(b, fmt.Sprint("new connections to one server for ", span), fmt.Sprintf("%d a second, `snat: %s`", rate, snat), "%s; up to %d conntrack entries", figure, most)
	out, _ := active.ha("status")
	b.Logf("the standby has %d entries\n%s", s.others(active)[0].tracked(), out)
}
