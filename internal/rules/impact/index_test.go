package impact

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// onAgent is a table whose size Of leaves to the agent.
type onAgent struct{ TableOnly }

func numberedKey(n int) ipvs.ServiceKey {
	return ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, 0, byte(100 + n%2)}), uint16(1000+n)))
}

func numberedServer(n int, forward ipvs.Forward) *ipvs.Destination {
	return &ipvs.Destination{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 8, byte(n >> 8), byte(n)}), 80), Forward: forward, Weight: 1}
}

// numberedTable has services in two groups, each with its own server. Every third has snat.
func numberedTable(t testing.TB, services int) ipvs.Table {
	doc := ipvs.Document{Groups: ipvs.Groups{{Name: "b", VIPs: []netip.Addr{numberedKey(1).Addr}}}}
	for n := range services {
		doc.Services = append(doc.Services, ipvs.Service{
			Key: numberedKey(n), Scheduler: "rr", SNAT: ipvs.SNAT{Auto: n%3 == 0}, Destinations: []ipvs.Destination{*numberedServer(n, ipvs.Masq)},
		})
	}
	table, err := doc.Table()
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestAnIndexChangesNoWarning(t *testing.T) {
	var x Index
	r, old, codes := rand.New(rand.NewPCG(1, 0)), numberedTable(t, 120), map[string]int{}
	for step := range 3000 {
		s := old.Service(numberedKey(r.IntN(30)))
		c := ipvs.Change{Op: ipvs.AddDestination, Key: s.Key, Destination: numberedServer(r.IntN(30), ipvs.Masq)}
		switch kind := r.IntN(6); {
		case kind == 0:
			c = ipvs.Change{Op: ipvs.SetService, Key: s.Key, Service: &ipvs.Service{Key: s.Key, Scheduler: "rr", SNAT: ipvs.SNAT{Auto: !s.SNAT.Auto}}}
		case kind == 1:
			c.Destination.Forward, c.Destination.Addr = ipvs.DRoute, netip.AddrPortFrom(c.Destination.Addr.Addr(), s.Key.Port)
		case len(s.Destinations) > 1:
			c = ipvs.Change{Op: ipvs.DeleteDestination, Key: s.Key, Address: s.Destinations[r.IntN(2)].Addr}
		}
		next, err := old.Apply(c)
		if err != nil {
			continue
		}
		before, after := onAgent{TableOnly(old)}, onAgent{TableOnly(next)}
		got, want := x.Of(before, after).Warnings, Of(before, after).Warnings
		if !slices.Equal(got, want) {
			t.Fatalf("step %d, %s: got %v, want %v", step, c, got, want)
		}
		if x.entries > 3*next.Destinations() {
			t.Fatalf("step %d: %d entries for %d servers", step, x.entries, next.Destinations())
		}
		for _, w := range got {
			codes[w.Code]++
		}
		// The other changes remain plans.
		if r.IntN(4) > 0 {
			old = next
		}
	}
	if min(codes[SharedPort], codes[OddKeys], codes[OddGroup], x.entries) == 0 {
		t.Errorf("the warnings %v and %d entries prove too little", codes, x.entries)
	}
}

// BenchmarkAddServer measures the warnings for a new server with masq, beside snat and groups.
func BenchmarkAddServer(b *testing.B) {
	for _, n := range []int{1900, 19_000} {
		b.Run(fmt.Sprintf("services=%d", n), func(b *testing.B) {
			old := numberedTable(b, n)
			next, err := old.Apply(ipvs.Change{Op: ipvs.AddDestination, Key: numberedKey(2), Destination: numberedServer(4, ipvs.Masq)})
			if err != nil {
				b.Fatal(err)
			}
			of, before, after := new(Index).Of, onAgent{TableOnly(old)}, onAgent{TableOnly(next)}
			of(before, after)
			b.ReportAllocs()
			for b.Loop() {
				if list := of(before, after).Warnings; len(list) != 1 || list[0].Code != SharedPort {
					b.Fatal(list)
				}
			}
		})
	}
}
