package track

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

type script struct{ fails atomic.Bool }

func (s *script) Run(context.Context, string, []string, netip.AddrPort) (uint8, error) {
	if s.fails.Load() {
		return 0, errors.New("no")
	}
	return 100, nil
}

func TestProofIgnoresTimeoutAndDamping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{}
		check := ipvs.Check{Exec: &ipvs.ExecCheck{Run: `["/bin/check"]`}, Timeout: ipvs.Duration(5 * time.Second)}
		tracker := New(Config{Objects: []Object{{File: "/", Optional: true}, {Check: check}}, Probes: health.Config{Commands: s}})
		expect := run(t, tracker)
		after := func(fails bool, d time.Duration) (time.Time, Proof) {
			at := time.Now()
			s.fails.Store(fails)
			time.Sleep(d)
			return at, tracker.Proofs(Audience{})[0]
		}
		near := func(early, late time.Time) bool {
			return !late.Before(early) && late.Sub(early) < 1100*time.Millisecond
		}
		for range 5 {
			after(false, 70*time.Second)
			expect("after the damping", "")
			for range 2 {
				broken, p := after(true, 4*time.Second)
				if p.Failure != "command /bin/check fails: no" || !near(p.Until, broken) || p.Coarse || tracker.FailingSince(p.Failure) != p.Until {
					t.Errorf("broken at %v: %+v", broken, p)
				}
				repaired, p := after(false, 3*time.Second)
				if p.Failure != "" || !near(repaired, p.Since) || !near(p.Until, time.Now()) || p.Coarse || tracker.States(netip.Addr{})[1].Failing != "" {
					t.Errorf("repaired at %v: %+v", repaired, p)
				}
			}
			expect("flapping", "command /bin/check passes again, but is held back because it has failed often")
			if !tracker.Faults()[0].HeldBack {
				t.Error("the fault does not say that the check passes")
			}
			broken, _ := after(true, 4*time.Second)
			if f := tracker.Faults()[0]; f.HeldBack || f.Since.Before(broken) {
				t.Errorf("a new failure gets no period of grace: %+v", f)
			}
		}
	})
}

func TestProofOfSignalledEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &fakeHost{}
		tracker := New(Config{Objects: []Object{{Process: "haproxy", Check: ipvs.Check{Interval: ipvs.Duration(time.Minute)}}}})
		tracker.look = func(_ Object, wake notify.Ping) looker { h.wake = wake; return h }
		want := Proof{Kind: "process", Program: "process haproxy", Coarse: true, PortUnknown: true}
		expect := func(what string) {
			synctest.Wait()
			if got := tracker.Proofs(Audience{})[0]; got != want {
				t.Errorf("%s: %+v, want %+v", what, got, want)
			}
		}
		expect("no result")
		run(t, tracker)
		want.Since = time.Now()
		time.Sleep(10 * time.Second)
		want.Until = time.Now()
		expect("running")
		h.change(func() { h.problem = "gone" })
		h.wake.Send()
		want.Failure, want.Until, want.Since = "gone", time.Now().Add(-minPause), time.Time{}
		time.Sleep(time.Hour)
		expect("ended")
		if s := tracker.States(netip.Addr{})[0]; s.Failing == "" || s.NeverPassed {
			t.Errorf("after it has run: %+v", s)
		}
	})
}

func clientsOf(port netip.AddrPort) Audience {
	return Audience{VIPs: []netip.Addr{port.Addr()}, Used: []netip.AddrPort{port}, Measured: true}
}

func TestOnlyPortsWithClientsAreMissed(t *testing.T) {
	web := netip.MustParseAddrPort("10.9.0.100:80")
	quiet, unmeasured := Audience{VIPs: []netip.Addr{web.Addr()}, Measured: true}, Audience{VIPs: []netip.Addr{web.Addr()}}
	at := func(protocol uint8, port uint16) host.Socket {
		return host.Socket{Protocol: protocol, Local: netip.AddrPortFrom(netip.IPv4Unspecified(), port)}
	}
	const tcp, udp = unix.IPPROTO_TCP, unix.IPPROTO_UDP

	for name, c := range map[string]struct {
		clients Audience
		sockets []host.Socket
		missed  string
	}{
		"a helper":                    {clientsOf(web), []host.Socket{at(udp, 123), at(tcp, 8080)}, ""},
		"between two without clients": {clientsOf(web), []host.Socket{at(tcp, 21), at(tcp, 80), at(tcp, 8404)}, "80"},
		"no client yet":               {quiet, []host.Socket{at(tcp, 80)}, ""},
		"UDP":                         {quiet, []host.Socket{at(udp, 53)}, "53"},
		"no measurement":              {unmeasured, []host.Socket{at(tcp, 80)}, "80"},
		"a random port":               {unmeasured, []host.Socket{at(tcp, 43731)}, ""},
	} {
		e := entry{Object: Object{Process: "p"}}
		for open := len(c.sockets); open >= 0; open-- {
			e.ports = nextPorts(e.ports, c.sockets[len(c.sockets)-open:], time.Now(), time.Now())
		}
		if got := strings.TrimPrefix(e.proof(c.clients).Failure, "p no longer listens on port "); got != c.missed {
			t.Errorf("%s: the clients miss %q, want %q", name, got, c.missed)
		}

		e.ports = nextPorts(e.ports, c.sockets, time.Now(), time.Now())
		if p := e.proof(c.clients); p.Since.IsZero() != (c.missed == "") || !p.Listens {
			t.Errorf("%s, when it listens again: %+v", name, p)
		}
	}
}

func TestProofEndsWithThePort(t *testing.T) {
	address, input := serve(t)
	tracker := New(Config{Objects: []Object{{Process: serverName, Check: ipvs.Check{Interval: ipvs.Duration(minPause)}}}})
	run(t, tracker)
	proof := func() Proof { return tracker.Proofs(clientsOf(address))[0] }
	eventually(t, "it listens", func() bool { return !proof().PortUnknown })
	changed := tracker.Changed()
	fmt.Fprintln(input)
	<-changed
	closed := proof()
	if closed.Failure != fmt.Sprintf("%s no longer listens on port %d", serverName, address.Port()) || messages(tracker) != "" {
		t.Errorf("%+v, with the faults %q", closed, messages(tracker))
	}
	if p := tracker.Proofs(clientsOf(netip.AddrPortFrom(address.Addr().Next(), address.Port())))[0]; p.Failure != "" || !p.PortUnknown {
		t.Errorf("for another VIP: %+v", p)
	}
	input.Close()
	eventually(t, "it has ended", func() bool { return strings.HasPrefix(proof().Failure, "no process") })
	if p := proof(); p.Until != closed.Until {
		t.Errorf("the exit has moved the end from %v to %v", closed.Until, p.Until)
	}
	restarted := time.Now()
	serve(t)
	eventually(t, "it listens on another port", func() bool { return proof().Since.After(restarted) })
}

func TestPortsOfReconfiguredProgramAreForgotten(t *testing.T) {
	_, input := serve(t)
	o := Object{Process: serverName}
	at := place{pid: must(must(newProcess(o, nil)).oldest())}
	w := portWatch{ports: []port{{address: netip.MustParseAddr("10.9.0.100"), open: true}}}
	defer w.Close()
	lacksPort := func(later time.Duration) bool {
		w.changed, w.due = w.changed.Add(-later), time.Time{}
		w.look(o, at, true, time.Now())
		return slices.ContainsFunc(w.ports, port.closed)
	}
	if !lacksPort(0) || lacksPort(forgetPorts) {
		t.Errorf("it listens elsewhere: %+v", w)
	}
	fmt.Fprintln(input)
	eventually(t, "it closes its last port", func() bool { return !w.Taken(w.ports[0].socket) })
	if !lacksPort(0) || !lacksPort(time.Hour) {
		t.Errorf("it stops slowly: %+v", w)
	}
	w.look(o, place{}, false, time.Now())
	if !lacksPort(0) || !lacksPort(forgetPorts) || w.ports[0].left || !lacksPort(maxStart) || !w.ports[0].left {
		t.Errorf("it has started without a port: %+v", w)
	}
}

// Clients stay refused until some program listens on their port, however little is known of the tracked one.
func TestClosedPortCountsUntilItIsTaken(t *testing.T) {
	serve(t)
	o := Object{Process: serverName}
	for name, at := range map[string]place{"it listens elsewhere": {pid: must(must(newProcess(o, nil)).oldest())}, "its sockets are unknown": {}} {
		former := must(net.Listen("tcp4", ":0"))
		sockets := must(host.Listening())
		socket := sockets[slices.IndexFunc(sockets, func(s host.Socket) bool { return s.Local.String() == former.Addr().String() })]
		former.Close()
		w := portWatch{ports: []port{{address: socket.Local.Addr(), socket: socket, open: true}}}
		defer w.Close()
		refuses := func(later time.Duration) bool {
			w.changed, w.due = w.changed.Add(-later), time.Time{}
			w.look(o, at, true, time.Now())
			best := bestPort(w.ports, []netip.Addr{netip.MustParseAddr("10.9.0.100")})
			return best != nil && best.closed()
		}
		if !refuses(0) || !refuses(forgetPorts) || !refuses(time.Hour) {
			t.Errorf("%s, and the outage has ended: %+v", name, w)
		}
		successor := must(net.Listen("tcp4", former.Addr().String()))
		defer successor.Close()
		if refuses(0); refuses(forgetPorts) {
			t.Errorf("%s, and another program has the port: %+v", name, w)
		}
	}
}

// TestPortsAreFoundSingly guards the idle cost: a port that is not found makes each look list all sockets.
func TestPortsAreFoundSingly(t *testing.T) {
	var ports host.Ports
	defer ports.Close()
	for _, address := range []string{"127.0.0.1:0", ":0"} {
		tcp, udp := must(net.Listen("tcp", address)), must(net.ListenPacket("udp", address))
		own := map[uint8]string{unix.IPPROTO_TCP: tcp.Addr().String(), unix.IPPROTO_UDP: udp.LocalAddr().String()}
		found := 0
		for protocol, local := range own {
			for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
				err := host.EachSocket(family, protocol, 1<<unix.BPF_TCP_LISTEN|1<<unix.BPF_TCP_CLOSE, func(s host.Socket) {
					if s.Local.String() == local && addressesOf(s)[0].Addr().Is4() && ports.Taken(s) {
						found++
					}
				})
				if err != nil {
					t.Skipf("the kernel lists no sockets: %v", err)
				}
			}
		}
		if found != len(own) {
			t.Errorf("found %d of %v", found, own)
		}
		tcp.Close()
		udp.Close()
	}
}
