package vip

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/fib"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

type fakeRoutes struct {
	own     []fib.Entry
	refused fib.Entry
}

func (f *fakeRoutes) Own() ([]fib.Entry, error) { return slices.Clone(f.own), nil }

func (f *fakeRoutes) Add(e fib.Entry) error {
	if e == f.refused {
		return errors.New("refused")
	}
	f.own = append(f.own, e)
	return nil
}

func (f *fakeRoutes) Remove(e fib.Entry) error {
	f.own = slices.DeleteFunc(f.own, func(o fib.Entry) bool { return o == e })
	return nil
}

func TestRefusedRouteStopsNoOther(t *testing.T) {
	old, bad, good := fib.Entry{Table: 1}, fib.Entry{Table: 2}, fib.Entry{Table: 3}
	f := &fakeRoutes{own: []fib.Entry{old}, refused: bad}
	_, _, err := convergeRoutes(f, []fib.Entry{bad, good, good})
	if err == nil || !strings.Contains(err.Error(), "table 2: refused") || !slices.Equal(f.own, []fib.Entry{good}) {
		t.Errorf("error %v, routes %v", err, f.own)
	}
}

func TestAllowedNextHops(t *testing.T) {
	p := netip.MustParsePrefix
	h := host.Snapshot{
		Links:     map[string]host.Link{"eth0": {Name: "eth0", Index: 2, Up: true}},
		Addresses: []host.Address{{Prefix: p("10.9.0.11/24"), Index: 2}, {Prefix: p("10.8.0.11/24"), Index: 3}, {Prefix: p("fe80::1/64"), Index: 3}},
	}
	for _, tc := range []struct{ vip, to, via, allow, refusal string }{
		{"10.9.0.100/32", "default", "10.9.0.1", "", ""},
		{"192.0.2.5/29", "default", "192.0.2.1", "192.0.2.5/32", ""},
		{"192.0.2.5/29", "default", "192.0.2.9", "192.0.2.5/32", "vip.allow"},
		{"192.0.2.5/32", "default", "192.0.2.9", "192.0.2.0/24", ""},
		{"10.9.0.100/32", "default", "10.8.0.1", "", "vip.allow"},
		{"10.9.0.100/32", "default", "10.8.0.1", "10.0.0.0/8", "another interface"},
		{"10.9.0.100/32", "default", "10.9.0.11", "", "address of this host"},
		{"10.9.0.100/32", "10.9.0.0/24", "", "", ""},
		{"10.9.0.100/32", "10.9.0.0/16", "", "", "without via"},
		{"2001:db8::5/64", "default", "fe80::1", "", "vip.allow"},
		{"2001:db8::5/64", "default", "fe80::1", "fe80::/64", ""},
	} {
		via, _ := netip.ParseAddr(tc.via)
		allow, _ := netip.ParsePrefix(tc.allow)
		v := Address{Prefix: p(tc.vip), Interface: "eth0", Routes: ipvs.ListOf(ipvs.Route{To: tc.to, Via: via})}
		accepted, refused := planRouting(h, []Address{v}, []netip.Prefix{allow})
		if len(accepted)+len(refused) != 1 || (tc.refusal == "") != (refused == nil) || refused != nil && !strings.Contains(refused[0].Message, tc.refusal) {
			t.Errorf("%+v: accepted %v, refused %v", tc, accepted, refused)
		}
	}
}

func TestLinkChangesAreAnnounced(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		own(h, k, time.Hour, addresses(vip4, vip6)...)
		for _, step := range []struct {
			what, link string
			change     func(*host.Link)
			frames     int
		}{
			{"a new hardware address", "eth0", func(l *host.Link) { l.MAC = net.HardwareAddr{2, 0, 0, 0, 0, 77} }, 3},
			{"a short loss of the carrier", "eth0", func(l *host.Link) { l.CarrierChanges += 2 }, 3},
			{"no carrier", "eth0", func(l *host.Link) { l.Carrier = false }, 0},
			{"the carrier's return", "eth0", func(l *host.Link) { l.Carrier = true }, 3},
			{"another interface", "bond0", func(l *host.Link) { l.Name, l.Index = "bond0", 50 }, 0},
			{"a bond below", "eth0", func(l *host.Link) { l.Parent = 50 }, 3},
			{"its failover", "bond0", func(l *host.Link) { l.ActivePort = 51 }, 3},
			{"a new port of it", "eth9", func(l *host.Link) { l.Name, l.Index, l.Master = "eth9", 52, 50 }, 3},
		} {
			time.Sleep(2 * time.Second) // into the pause after the first series
			h.take()
			h.mu.Lock()
			l := h.links[step.link]
			step.change(&l)
			h.links[step.link] = l
			h.mu.Unlock()
			h.changed()
			time.Sleep(2 * minScanInterval)
			if got := h.take("renew", "permit"); len(got) != step.frames {
				t.Errorf("after %s: %v, want %d frames", step.what, got, step.frames)
			}
		}
	})
}
