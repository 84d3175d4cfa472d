package beacon

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/isolation"
)

func TestWatchFrames(t *testing.T) {
	from := isolation.Peer{Node: "a", Link: "eth0"}
	sent := newWatchCodec("lb", keys(1)).encodeFrame(nil, from, []string{"b", "c"})
	padded := append(slices.Clone(sent), 0, 0, 0)
	for self, hears := range map[string]bool{"b": true, "c": true, "d": false} {
		if f, ok := newWatchCodec("lb", keys(2, 1)).decodeFrame(padded, self); !ok || f != (isolation.Frame{From: from, HearsMe: hears}) {
			t.Errorf("%s reads %+v, %v", self, f, ok)
		}
	}
	for name, c := range map[string]*codec{"another secret": newWatchCodec("lb", keys(2)), "another cluster": newWatchCodec("lc", keys(1)), "a pair": newCodec("lb", keys(1))} {
		if _, ok := c.decodeFrame(sent, "b"); ok {
			t.Errorf("%s accepts the frame", name)
		}
	}
	c := newWatchCodec("lb", keys(1))
	for i := range sent {
		changed := slices.Clone(sent)
		changed[i] ^= 1
		_, whole := c.decodeFrame(changed, "b")
		if _, part := c.decodeFrame(sent[:i], "b"); whole || part {
			t.Errorf("a frame that is changed or cut at byte %d is accepted", i)
		}
	}
}

// watch opens a Watch. Without interfaces, it is that of a witness.
func (b *bench) watch(ns string, interfaces ...string) (w *Watch) {
	b.inside(ns, func() (err error) {
		w, err = OpenWatch(Config{Cluster: "lb", Keys: keys(1), Self: ns, Address: netip.MustParseAddrPort("192.0.2.1:7400"), Interfaces: interfaces})
		return err
	})
	var running sync.WaitGroup
	running.Go(func() { w.Run(b.t.Context()) })
	b.t.Cleanup(func() { running.Wait(); w.Close() })
	return w
}

// awaitHeard lets all send until the first one observes want in one round.
func (b *bench) awaitHeard(want string, all ...*Watch) {
	b.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		var heard []string
		for i, w := range all {
			var sends []isolation.Send
			var observed []isolation.Observation
			b.inside(w.self, func() error { observed = w.Observe(); return nil }) // a witness opens sockets there
			for _, o := range observed {
				if o.Up {
					sends = append(sends, isolation.Send{Link: o.Link, Hears: []string{"a"}, AskGateway: o.Gateway.IsValid()})
				}
				if i == 0 && o.Gateway.IsValid() {
					heard = append(heard, fmt.Sprint(o.Gateway, "=", o.Answered))
				}
				for _, f := range o.Frames {
					if i == 0 && f.HearsMe {
						heard = append(heard, f.From.Node+" on "+o.Link)
					}
				}
			}
			w.Send(sends)
		}
		slices.Sort(heard)
		if got := strings.Join(slices.Compact(heard), ", "); got == want {
			return
		} else if time.Now().After(deadline) {
			b.t.Fatalf("heard %q, want %q", got, want)
		}
	}
}

func TestKernelWatch(t *testing.T) {
	b := newBench(t)
	all := []*Watch{b.watch("a", "eth0"), b.watch("b", "eth0")}
	b.awaitHeard("b on eth0", all...)
	b.in("a", "ip route add default via fe80::1 dev eth0")
	b.awaitHeard("b on eth0, fe80::1=true", all...)
	b.in("a", "ip route add default via 10.9.0.1")
	b.awaitHeard("10.9.0.1=true, b on eth0", all...)
	b.in("sw", "ip link set a-eth0 nomaster")
	b.awaitHeard("10.9.0.1=false", all...)
	b.in("sw", "ip link set a-eth0 master br0")

	b.in("a", "ip route replace default via 10.9.0.12") // an address of a peer is no gateway
	b.awaitHeard("b on eth0", all...)
}

func TestKernelWatchOfAWitness(t *testing.T) {
	b := newBench(t)
	all := []*Watch{b.watch("a", "eth0"), b.watch("b", "eth0"), b.watch("r")}
	b.awaitHeard("b on eth0, r on eth0", all...)
	b.in("r", "ip link set eth0 down")
	b.awaitHeard("b on eth0", all...)
	b.in("r", "ip link set eth0 up")
	b.awaitHeard("b on eth0, r on eth0", all...)
}

func TestKernelNoFramesFromAVirtualMAC(t *testing.T) {
	b := newBench(t)
	for _, ns := range []string{"a", "b"} {
		b.in(ns, "ip link add vm0 link eth0 address 00:00:5e:00:01:33 up type macvlan mode private")
	}
	all := []*Watch{b.watch("a", "eth0", "vm0"), b.watch("b", "eth0", "vm0")}
	b.awaitHeard("b on eth0, b on vm0", all...) // one frame, which the macvlan gets too
	if links := all[1].Observe(); !links[0].Up || links[1].Up {
		t.Errorf("want frames only on eth0: %+v", links)
	}
	if (&link{device: all[1].links[1].device}).usable() {
		t.Error("a pair would send beacons on vm0")
	}
}

// TestKernelWatchAsksRoutes asks from an interface without a route, whose only address is a link-local one.
func TestKernelWatchAsksRoutes(t *testing.T) {
	b := newBench(t)
	b.in("a", "ip addr flush dev eth0 scope global")
	w := b.watch("a", "eth0")
	for _, gateway := range []string{"10.9.0.1", "fe80::1", "2001:db8::1"} {
		route := netip.MustParseAddr(gateway)
		for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
			if o := w.Observe()[0]; o.Route == route {
				break
			} else if o.Up {
				w.Send([]isolation.Send{{Link: "eth0", AskGateway: true, Route: route}})
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s does not answer", route)
			}
		}
	}
}
