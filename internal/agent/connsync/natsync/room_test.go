package natsync

import (
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

func halfOpen(t conntrack.Translation, left uint32) conntrack.Translation {
	t.Assured, t.Timeout = false, left
	return t
}

func censusOf(count int, one conntrack.Translation) *census {
	c := &census{pools: map[pool]*ports{}}
	for range count {
		c.add(one)
	}
	return c
}

func TestWhenAPassIsDue(t *testing.T) {
	const took, limit = 100 * time.Millisecond, 1_000_000
	open, waiting := tcp(1, 2001), halfOpen(tcp(1, 2001), 120)
	for name, c := range map[string]struct {
		last          *census
		before, after int // entries
		halfOpen      int
		changed       bool
		want          time.Duration
	}{
		"at rest":                {censusOf(10, open), 10, 700_000, 0, false, atRest * took},
		"other services":         {censusOf(10, open), 10, 10, 0, true, whenCrowded * took},
		"the table fills":        {censusOf(10, open), 660_000, 780_000, 0, false, afterGrowth * took},
		"it stays crowded":       {censusOf(10, open), 800_000, 810_000, 0, false, whenCrowded * took},
		"few handshakes":         {censusOf(10, open), 10, 500_000, 20_000, false, atRest * took},
		"a flood takes the rest": {censusOf(40_000, open), 40_000, 40_000, 9000, false, afterGrowth * took},
		"clients use the ports":  {censusOf(60_000, open), 60_000, 600_000, 0, false, atRest * took},
		"a flood has the ports":  {censusOf(60_000, waiting), 60_000, 60_000, 60_000, false, whenCrowded * took},
		"many handshakes":        {censusOf(10, open), 10, 600_000, 20_000, false, whenCrowded * took},
	} {
		r, now := room{took: took}, fill{entries: c.after, limit: limit, halfOpen: c.halfOpen}
		r.passed(c.last, fill{entries: c.before, limit: limit}, time.Hour)
		if r.due(now, time.Hour+c.want-1, c.changed) || !r.due(now, time.Hour+c.want, c.changed) {
			t.Errorf("%s: want a pass after %s", name, c.want)
		}
	}
}

func TestWhatAPassEvicts(t *testing.T) {
	last := censusOf(0, tcp(1, 2001))
	for left := range last.closed {
		last.closed[left] = 5
	}
	var r room
	r.passed(last, fill{entries: 660, limit: 1000}, time.Hour)

	for name, c := range map[string]struct {
		now  fill
		want eviction
	}{
		"room":           {fill{entries: 779, limit: 1000}, eviction{}},
		"no limit":       {fill{entries: 1 << 30}, eviction{}},
		"the oldest":     {fill{entries: 780, limit: 1000}, eviction{crowded: true, closed: 120, within: 23}},
		"too few of any": {fill{entries: 10_000, limit: 10_000}, eviction{crowded: true, closed: 3400, within: math.MaxUint32}},
	} {
		if got := r.plan(c.now, time.Hour+10*time.Second); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestOnlyAFloodedPoolLosesPorts(t *testing.T) {
	flooded, calm := halfOpen(tcp(1, 2001), 100), grouped(halfOpen(tcp(2, 2002), 100))
	last := censusOf(40_000, flooded)
	last.add(calm)
	var r room
	r.passed(last, fill{}, time.Hour)

	if e := r.plan(fill{halfOpen: 45_000}, time.Hour); e.takes(flooded) {
		t.Error("a pool with enough ports loses an entry")
	}
	if e := r.plan(fill{halfOpen: 50_000}, time.Hour); !e.takes(flooded) || e.takes(calm) || e.takes(closed(flooded)) {
		t.Errorf("%+v must take just the half-open entries of one pool", e)
	}
}

// TestKernelMakesRoom: each director gives up the oldest closed entries, and the owner keeps the young handshakes.
func TestKernelMakesRoom(t *testing.T) {
	d1, _, d3 := newLab(t)
	ending := tcp(3, 2003)
	ending.State, ending.Timeout = 5, 900
	kept := []conntrack.Translation{tcp(1, 2001), udp(2, 2002), ending}
	for i := range 6 {
		kept = append(kept, closed(tcp(20+i, 2020+i)))
	}
	young, stuck := halfOpen(tcp(7, 2007), 1000), halfOpen(tcp(8, 2008), 100)
	d1.open(append(kept, young, stuck)...)
	for i := range 3 {
		old := closed(tcp(10+i, 2010+i))
		old.Timeout = 90
		d1.open(old)
	}

	for _, d := range []*director{d1, d3} {
		var r room
		v := d.view.Load()
		for _, f := range []fill{{}, {entries: 14, limit: 17}} {
			_, err := d.tend(t.Context(), v, v.services, &r, f, nil)
			must(t, err)
		}
	}
	d1.has("the owner", append(kept, young)...)
	d3.has("a standby", kept...)
	if d1.Evictable() != 0 {
		t.Error("a director that copies another group counts half-open entries as room")
	}

	d3.limit.Store(15)
	must(t, d3.compare(d1, ordinary))
	d3.has("after a comparison", kept...)
	d1.open(tcp(7, 2007))
	d3.has("after the handshake", append(kept, tcp(7, 2007))...)
}

// TestKernelOtherEntriesMakeRoom: so do those of other services and programs, unless they have just had a packet.
func TestKernelOtherEntriesMakeRoom(t *testing.T) {
	d1, _, _ := newLab(t)
	d1.hold(slots.InUse())
	other := func(one conntrack.Translation, left uint32) conntrack.Translation {
		one.Service, one.Timeout = one.Server, left
		one.Source = one.Client
		must(t, d1.packets.Put(one, true))
		return one
	}
	for i := range 6 {
		other(closed(tcp(10+i, 0)), 100)
	}
	other(tcp(1, 0), 100)
	other(udp(2, 0), 100)
	other(closed(tcp(3, 0)), 1000)
	other(halfOpen(tcp(4, 0), 0), 100)

	d1.limit.Store(3)
	d1.pass()
	var ports []uint16
	must(t, d1.packets.EachEntry(func(one conntrack.Translation) error { ports = append(ports, one.Client.Port()); return nil }))
	if slices.Sort(ports); !slices.Equal(ports, []uint16{1, 2, 3}) || d1.Evictable() != 1 {
		t.Errorf("the entries of the ports %v are left, and %d are evictable", ports, d1.Evictable())
	}
}

func TestKernelTellsOfAFlood(t *testing.T) {
	d1, _, _ := newLab(t)
	var syns []conntrack.Translation
	for i := range watchEvery {
		syns = append(syns, halfOpen(tcp(1024+i, 1024+i), 120))
	}

	d1.open(syns...)
	await(t, "the word of a flood", func() bool { d1.skip(time.Second); d1.wake.Send(); return d1.floods.Load() > 0 })
}

func TestAFloodStaysOnOneHost(t *testing.T) {
	now := time.Hour
	k := New(Config{Holds: func(slot.ID) bool { return true }, Hurry: func() {}})
	k.now = func() time.Duration { return now }
	k.Set(tableWith(t, vip), slots, ordinary)
	syn, ack := conntrack.Event{Translation: halfOpen(tcp(1, 2001), 120), New: true}, conntrack.Event{Translation: tcp(1, 2001)}
	told := func(times int, events ...conntrack.Event) (count int) {
		for range times {
			for _, e := range events {
				count += min(len(k.records([]conntrack.Event{e}, map[key]int{})), 1)
			}
		}
		return count
	}

	if n := told(3*floodSize, syn, ack); n != 6*floodSize {
		t.Errorf("of real clients, %d records are told", n)
	}
	if n := told(10*floodSize, syn); n != floodSize {
		t.Errorf("of a flood, %d records are told", n)
	}
	if n := told(10, syn, ack); n != 10 {
		t.Errorf("of ten clients amid it, %d records are told", n)
	}
	if now += (floodSize + 1) * floodPace; told(1, syn) != 1 {
		t.Error("the flood has no end")
	}
}

func TestEventsCountTheHandshakes(t *testing.T) {
	k := New(Config{})
	open, waiting := tcp(1, 2001), halfOpen(tcp(1, 2001), 120)
	for i, c := range []struct {
		event conntrack.Event
		want  int
	}{
		{conntrack.Event{Translation: waiting, New: true}, 1},
		{conntrack.Event{Translation: waiting, New: true}, 2},
		{conntrack.Event{Translation: waiting, New: true}, 3},
		{conntrack.Event{Translation: udp(2, 2002), New: true}, 3},
		{conntrack.Event{Translation: udp(2, 2002), Gone: true}, 3},
		{conntrack.Event{Translation: open}, 2},
		{conntrack.Event{Translation: closed(open)}, 2},
		{conntrack.Event{Translation: open, Gone: true}, 2},
		{conntrack.Event{Translation: waiting, Gone: true}, 1},
		{conntrack.Event{Translation: closed(waiting), Gone: true}, 0},
	} {
		if k.handshakes.note(c.event, 0); k.handshakes.count() != c.want {
			t.Fatalf("after event %d: %d are half-open, want %d", i, k.handshakes.count(), c.want)
		}
	}
}
