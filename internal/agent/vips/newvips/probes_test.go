package newvips

import (
	"io"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
)

func TestOnlySentProbesEndAHold(t *testing.T) {
	inSite(t, func(s *site) {
		s.list(old, fresh)
		s.set(world{d2: io.EOF, answers: macOfD2})
		s.after(time.Minute, waits)
		s.set(world{d2: io.EOF, noRoom: true})
		s.after(time.Minute, waits)

		s.spareProbes.Store(3) // six questions
		s.after(time.Minute, waits)
		s.spareProbes.Store(1)
		s.after(lastPause, both)
	})
}

func TestNoStartWithoutAProbe(t *testing.T) {
	inSite(t, func(s *site) {
		s.list(old, fresh)
		s.set(world{d2: io.EOF, noRoom: true})
		s.after(time.Minute, "10.9.0.100, 1 undecided")
		s.set(world{d2: io.EOF, noRoom: true, d3: holds})
		s.after(lastPause, "10.9.0.100, waits for d3")
		s.set(world{d2: io.EOF, noRoom: true})
		s.after(time.Minute, "10.9.0.100, waits for d3")

		s.set(world{d2: io.EOF})
		s.after(lastPause, both)
		if s.logged("has waited for another program") != 1 {
			t.Error("the wait was forgotten")
		}
	})
}

func TestOrderOfProbes(t *testing.T) {
	var pending []vip.Address
	var a []netip.Addr
	for i := range byte(7) {
		a = append(a, netip.AddrFrom4([4]byte{10, 9, 0, i}))
		pending = append(pending, vip.Address{Prefix: netip.PrefixFrom(a[i], 32)})
	}
	now := time.Now()
	findings := []finding{{node: "d2", silent: true}, {node: "d3", Answer: Answer{Started: a[:1], Occupied: a[1:2]}}}
	before := holders{
		a[1]: {"d3": {until: now.Add(afterAnswer)}},
		a[2]: {"d2": {until: now.Add(time.Second), misses: minMisses}},
		a[3]: {"d2": {until: now.Add(afterProbe)}},
		a[4]: {"d2": {until: now}},
		a[5]: {"d2": {until: now, misses: minMisses - 1}},
		a[6]: {"d3": {until: now.Add(afterAnswer)}}, // just released
	}

	want := []vip.Address{pending[6], pending[5], pending[4], pending[3], pending[2]}
	got := toProbe(pending, findings, before, now)
	if !slices.EqualFunc(got, want, func(a, b vip.Address) bool { return a.Prefix == b.Prefix }) {
		t.Errorf("%v, want %v", got, want)
	}
}
