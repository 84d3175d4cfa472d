package kernel_test

import (
	"errors"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The tests in this file send packets through a real kernel while one of three destinations is
// dead. They pin the behaviour that ipvs.Effective relies on.

// balanced returns a virtual service with three destinations.
func balanced(protocol ipvs.Protocol, scheduler string) ipvs.Service {
	s := ipvs.Service{Key: ipvs.ServiceAt(protocol, virtual), Scheduler: scheduler, Checks: "tcp"}
	weight := int32(10)
	if scheduler == "ovf" { // its weight limits the open connections
		weight = 100
	}
	for _, addr := range servers {
		s.Destinations = append(s.Destinations, ipvs.Destination{Addr: addr, Forward: ipvs.DRoute, Weight: weight})
	}
	return s
}

// A way is how a dead destination leaves the kernel.
type way string

const (
	drained   way = "weight 0"
	deleted   way = "deleted"
	effective way = "as ipvs.Effective does it"
)

// without returns the table with s after its destination dead has left.
func (w way) without(s ipvs.Service, dead netip.AddrPort) ipvs.Table {
	if w == effective {
		down := ipvs.Verdict{Shares: []ipvs.Share{{Address: dead}}}
		return ipvs.Effective{}.WithTable(ipvs.TableOf(s)).WithVerdicts(ipvs.ServiceVerdict{Key: s.Key, Verdict: down}).Table()
	}
	s.Destinations = slices.Clone(s.Destinations)
	i := slices.IndexFunc(s.Destinations, func(d ipvs.Destination) bool { return d.Addr == dead })
	s.Destinations[i].Weight = 0
	if w == deleted {
		s.Destinations = slices.Delete(s.Destinations, i, i+1)
	}
	return ipvs.TableOf(s)
}

// numbered returns the server with the given number.
func numbered(number byte) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, 0, number}), virtual.Port())
}

// TestRealDeadDestination connects 60 clients while one of three destinations is dead: the one that
// serves the first client.
func TestRealDeadDestination(t *testing.T) {
	l := newLAN(t)
	for _, scheduler := range ipvs.Schedulers() {
		if scheduler == "twos" { // not built by distributions, see kerneltest
			continue
		}
		service := balanced(ipvs.TCP, scheduler)
		hashes := slices.Contains([]string{"dh", "mh", "sh"}, scheduler)
		ways := []way{drained, deleted, effective}
		if !hashes { // ipvs.Effective sets weight 0, and deleting is no harder for the scheduler
			ways = []way{effective}
		}
		for _, w := range ways {
			l.set(ipvs.Table{}) // hashes depend on the order in which the destinations were added
			l.set(ipvs.TableOf(service))
			dead := l.visit(1)[0]
			l.set(w.without(service, numbered(dead)))
			refused := 0
			for client, server := range l.visit(60) {
				switch server {
				case 0:
					refused++
				case dead:
					t.Errorf("%s, %s: the dead destination serves client %d", scheduler, w, client)
				}
			}
			if expected := hashes && w == drained; expected != (refused > 0) {
				t.Errorf("%s, %s: %d of 60 clients are refused", scheduler, w, refused)
			}
		}
	}
}

// TestRealDeadPersistent has a persistent client whose destination dies.
func TestRealDeadPersistent(t *testing.T) {
	l := newLAN(t)
	for _, test := range []struct {
		expire string
		moves  bool
	}{{"0", false}, {"1", true}} {
		l.sysctl("expire_quiescent_template", test.expire)
		service := balanced(ipvs.TCP, "wlc")
		service.Persistence.Timeout = 300
		l.set(ipvs.TableOf(service))
		dead := l.visit(1)[0]
		if again := l.visit(1)[0]; again != dead {
			t.Fatalf("a persistent client is served by %d, then by %d", dead, again)
		}
		l.set(effective.without(service, numbered(dead)))
		if now := l.visit(1)[0]; now == 0 || test.moves != (now != dead) {
			t.Errorf("expire_quiescent_template=%s: destination %d died, and %d serves the client", test.expire, dead, now)
		}
		l.set(ipvs.Table{})
	}
}

// TestRealDeadUDP has a client that sends from one UDP port, and whose destination dies.
func TestRealDeadUDP(t *testing.T) {
	l := newLAN(t)
	port := uint16(5000)
	for _, test := range []struct {
		way    way
		expire string
		served string // by which destination
	}{
		// With expire_nodest_conn=1, each deletion of a destination makes the kernel end the
		// connections of all deleted destinations a moment later (ip_vs_enqueue_expire_nodest_conns).
		// That moment may come after the next row's deletion, so the rows with 0 come first.
		{drained, "0", "dead"},
		{deleted, "0", "none"},
		{drained, "1", "dead"},
		{deleted, "1", "other"},
		{effective, "1", "other"},
	} {
		l.sysctl("expire_nodest_conn", test.expire)
		service := balanced(ipvs.UDP, "rr")
		l.set(ipvs.TableOf(service))
		port++
		conn := l.connect(unix.SOCK_DGRAM, netip.AddrPortFrom(client, port))
		dead, err := ask(conn, patience)
		must(t, err)
		l.set(test.way.without(service, numbered(dead)))
		served, within := "other", patience
		if test.served == "none" {
			within = 300 * time.Millisecond
		}
		switch number, err := ask(conn, within); {
		case err != nil:
			served = "none"
		case number == dead:
			served = "dead"
		}
		if served != test.served {
			t.Errorf("%s, expire_nodest_conn=%s: the client is served by %s, want %s", test.way, test.expire, served, test.served)
		}
		_ = conn.Close()
		l.set(ipvs.Table{})
	}
}

// TestRealDeadBeforeAnswer has a client that is waiting for a reply from a silent destination when it
// is removed.
func TestRealDeadBeforeAnswer(t *testing.T) {
	l := newLAN(t)
	for _, test := range []struct {
		way    way
		expire string
		served bool // after the client's next SYN
	}{
		{drained, "0", false},
		{drained, "1", true},
		{deleted, "1", true},
		{effective, "1", true},
	} {
		l.sysctl("expire_nodest_conn", test.expire)
		service := balanced(ipvs.TCP, "fo") // the first connection goes to the highest weight
		service.Destinations = append(service.Destinations, ipvs.Destination{Addr: silent, Forward: ipvs.DRoute, Weight: 100})
		l.set(ipvs.TableOf(service))
		conn := l.connect(unix.SOCK_STREAM, netip.AddrPortFrom(client, 0))
		l.awaitConnection(service.Key, silent)
		l.set(test.way.without(service, silent))
		before, within := repeated(t, conn), patience
		if !test.served {
			within = 2 * time.Second // the client retransmits its SYN after 1 s and 3 s
		}
		_, err := ask(conn, within)
		if more := repeated(t, conn) - before; test.served != (err == nil) || more != 1 {
			t.Errorf("%s, expire_nodest_conn=%s: after %d more SYN: %v; served: want %t after 1", test.way, test.expire, more, err, test.served)
		}
		_ = conn.Close()
		l.set(ipvs.Table{})
	}
}

// awaitConnection waits until a destination has a connection.
func (l *lan) awaitConnection(key ipvs.ServiceKey, destination netip.AddrPort) {
	l.t.Helper()
	for deadline := time.Now().Add(patience); ; {
		entries, err := l.Destinations(l.t.Context(), key)
		must(l.t, err)
		if slices.ContainsFunc(entries, func(e ipvs.DestinationEntry) bool {
			return e.Addr == destination && e.ActiveConnections+e.InactiveConnections > 0
		}) {
			return
		}
		if time.Now().After(deadline) {
			l.t.Fatalf("no connection to %s: %+v", destination, entries)
		}
	}
}

// repeated returns how many packets, such as a SYN, the client has retransmitted.
func repeated(t *testing.T, conn *os.File) (count uint32) {
	t.Helper()
	raw, err := conn.SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) {
		var info *unix.TCPInfo
		if info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			count = info.Total_retrans
		}
	}))
	must(t, err)
	return count
}

// TestRealHeldConnection has a client with an open connection to a destination that is alive but
// fails its checks.
func TestRealHeldConnection(t *testing.T) {
	l := newLAN(t)
	l.sysctl("expire_nodest_conn", "1")
	for _, test := range []struct {
		scheduler string
		way       way
		lives     bool
	}{
		{"wlc", effective, true},
		{"sh", effective, true},
		{"mh", effective, true},
		{"wlc", deleted, false},
	} {
		service := balanced(ipvs.TCP, test.scheduler)
		l.set(ipvs.TableOf(service))
		conn := l.connect(unix.SOCK_STREAM, netip.AddrPortFrom(client, 0))
		server, err := ask(conn, patience)
		must(t, err)
		for _, table := range []ipvs.Table{test.way.without(service, numbered(server)), ipvs.TableOf(service)} {
			l.set(table)
			now, err := ask(conn, patience)
			if lives := err == nil && now == server; lives != test.lives || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("%s, %s: the connection lives: %t, want %t (%v)", test.scheduler, test.way, lives, test.lives, err)
			}
		}
		_ = conn.Close()
		l.set(ipvs.Table{})
	}
}
