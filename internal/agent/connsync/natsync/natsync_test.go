package natsync

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// TestNothingWithoutSourceNAT: any call of the empty Config would panic.
func TestNothingWithoutSourceNAT(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := New(Config{Holds: func(slot.ID) bool { return true }})
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		k.Set(tableWith(t), slots, ordinary)
		k.Take(conntrack.Record{Translation: tcp(1, 2000), Owner: true}.Append(nil))
		k.Missed()
		must(t, errors.Join(k.Compare(ctx, "d2", ordinary, nil), k.Write(ctx, io.Discard, ordinary), k.Run(ctx)))
		if k.Status() != nil || k.SyncFault() != nil || k.Unproven(0) != 0 || k.Due() != 0 {
			t.Errorf("status %+v, fault %v, unproven %b, due %b", k.Status(), k.SyncFault(), k.Unproven(0), k.Due())
		}
	})
}

func TestKernelStreamsTheOwnersChanges(t *testing.T) {
	d1, d2, d3 := newLab(t)
	a, b, c, handshake := tcp(1, 2001), udp(2, 2002), grouped(tcp(3, 2003)), tcp(4, 2004)
	handshake.Assured, handshake.Timeout = false, 120
	foreign, local := tcp(5, 2005), tcp(6, 2006)
	foreign.Source, local.Server = netip.MustParseAddrPort("10.9.0.11:2005"), netip.MustParseAddrPort("10.9.0.13:80")
	d1.open(a, b, handshake, foreign, local)
	d2.open(c)
	d1.has("the owner", a, b, c, handshake, foreign, local)
	d2.has("another owner", a, b, c, handshake, local)
	d3.has("the real server", a, b, c, handshake)
	if !d1.entries()[b.Identity()].Assured || d3.entries()[handshake.Identity()].Assured {
		t.Error("a full table must keep a UDP flow, and may evict a handshake")
	}
	d1.open(closed(a), tcp(4, 2004))
	d1.end(b)
	d3.has("after changes", closed(a), c, tcp(4, 2004))
	if e := d3.entries()[handshake.Identity()]; !e.Assured || e.Timeout < 8000 {
		t.Errorf("after its handshake: %+v", e)
	}
}

// TestKernelHeedsOnlyTheOwner: what happens to a standby's copies stays there, and what IPVS deletes there comes back.
func TestKernelHeedsOnlyTheOwner(t *testing.T) {
	d1, d2, d3 := newLab(t)
	a, b, c := tcp(1, 2001), udp(2, 2002), tcp(3, 2003)
	d1.open(a, b, c)
	d2.end(a)
	d2.end(b)
	d2.open(closed(c))
	restored := a
	restored.Timeout = maxRestored
	d2.has("after deletions", restored, b, closed(c))
	kernel, err := d2.opened()
	must(t, errors.Join(err, kernel.Remove(a), kernel.Remove(b))) // unnoticed
	d2.open(tcp(9, 2001), udp(9, 2002), udp(8, 2008))
	d2.end(closed(c))
	d1.has("the owner", a, b, c)
	d3.has("the other standby", a, b, c, udp(8, 2008))
}

// TestKernelGivesNoPortToTwo: after a lost deletion, the next client of a port replaces the former one.
func TestKernelGivesNoPortToTwo(t *testing.T) {
	d1, d2, d3 := newLab(t)
	d1.open(udp(1, 2000))
	d2.deaf.Store(true)
	d3.deaf.Store(true)
	d1.end(udp(1, 2000))
	d2.deaf.Store(false)
	d1.open(udp(2, 2000))
	d2.has("with the stream", udp(2, 2000))
	must(t, d3.compare(d1, ordinary))
	d3.has("with a comparison", udp(2, 2000))
}

func TestKernelComparison(t *testing.T) {
	d1, d2, d3 := newLab(t)
	busy, ending, stale, missing, other := udp(1, 2001), tcp(2, 2002), tcp(3, 2003), tcp(4, 2004), grouped(tcp(5, 2005))
	busy.Timeout = 100
	d1.open(busy, ending, stale)
	d2.open(other)
	d3.deaf.Store(true)
	busy.Timeout = 300
	d1.open(busy, closed(ending), missing)
	d1.end(stale)
	d1.deaf.Store(true)
	d2.end(other)
	if d3.Unproven(0) != slots.InUse() || d3.Due() != slots.InUse() {
		t.Errorf("at first, %b is unproven, and %b due", d3.Unproven(0), d3.Due())
	}
	if err := d3.compare(d2, ordinary); !errors.Is(err, errMoved) {
		t.Errorf("with a standby: %v", err)
	}
	must(t, d3.compare(d1, ordinary))
	d3.has("after one round", busy, closed(ending), stale, missing, other)
	if left := d3.entries()[busy.Identity()].Timeout; left <= 100 || d3.Unproven(0) != slot.Of(group) || d3.Due() != slot.Of(group) {
		t.Errorf("%d s are left; %b is unproven, and %b due", left, d3.Unproven(0), d3.Due())
	}
	d3.skip(moveTime)
	must(t, d3.compare(d1, ordinary))
	d3.has("later", busy, closed(ending), missing, other)
	if d3.Unproven(d3.now()) != slots.InUse() {
		t.Error("an old proof counts")
	}
}

// TestKernelComparisonUndoesNothing: the stream and a new lease are newer than the owner's list.
func TestKernelComparisonUndoesNothing(t *testing.T) {
	d1, _, d3 := newLab(t)
	d3.deaf.Store(true)
	d1.open(udp(1, 2001), udp(2, 2002))
	d3.deaf.Store(false)
	must(t, d3.compare(d1, ordinary, func() {
		d1.end(udp(2, 2002))
		d1.open(udp(3, 2001))
	}))
	d3.has("with the stream", udp(3, 2001))

	d3.deaf.Store(true)
	d1.open(udp(4, 2004))
	err := d3.compare(d1, ordinary, func() {
		d1.hold(0)
		d3.hold(ordinary)
		d3.open(udp(5, 2004))
	})
	if d3.has("with the lease", udp(3, 2001), udp(5, 2004)); !errors.Is(err, errMoved) {
		t.Errorf("with the lease: %v", err)
	}
}

func TestKernelPlannedMove(t *testing.T) {
	former, other, next := newLab(t)
	old, reused, relayed := tcp(1, 2001), tcp(2, 2002), tcp(2, 2003)
	former.open(old, closed(reused))
	next.open(relayed)
	for _, d := range []*director{next, other} {
		for range 2 {
			must(t, d.compare(former, ordinary))
		}
		d.has("during the relay", old, relayed)
	}
	former.has("the former owner during the relay", old, closed(reused))

	former.hold(0)
	next.hold(ordinary)
	await(t, "the deferred record", func() bool { return former.entries()[relayed.Identity()].Established() })
	former.open(udp(4, 2004)) // its last packet
	next.has("the last record of the former owner", old, relayed, udp(4, 2004))
	next.skip(moveTime)
	former.open(udp(5, 2005))
	next.has("after the move", old, relayed, udp(4, 2004))
}

// A standby hears only of deletions, from the end of its last move until it expects a lease.
func TestKernelStandbyListensWhenItMust(t *testing.T) {
	d1, d2, d3 := newLab(t)
	copied, last, unheard, relayed := tcp(1, 2001), tcp(2, 2002), tcp(3, 2003), tcp(4, 2004)
	d1.open(copied)

	d3.StandBy(true)
	d3.subscribe()
	d3.open(last)
	d2.has("just after a tenure", copied, last)

	d3.skip(moveTime)
	d3.pass()
	d3.open(unheard)
	d3.end(copied)
	d2.has("later", copied, last)
	d3.has("after a deletion", copied, last, unheard)

	d3.StandBy(false)
	d3.open(relayed)
	d2.has("before the next lease", copied, last, relayed)

	// The copies from the quiet time have their events too.
	d1.hold(0)
	d3.hold(ordinary)
	d3.open(closed(copied))
	d2.has("with the lease", closed(copied), last, relayed)
}

// The records of a move count by their own age, and not by that of an earlier move.
func TestKernelMoveSoonAfterAnother(t *testing.T) {
	former, _, next := newLab(t)
	relay := func(c conntrack.Translation) {
		former.Take(conntrack.Record{Translation: c}.Append(nil))
	}
	early, late := tcp(1, 2001), tcp(2, 2002)
	relay(early)
	former.hold(0)
	former.resume(ordinary)
	former.hold(ordinary)

	next.skip(moveTime - time.Second)
	relay(late)
	next.skip(2 * time.Second)
	former.hold(0)
	former.resume(ordinary)
	former.has("after the second move", early, late)
}

func TestKernelRefusalIsAFault(t *testing.T) {
	d1, _, d3 := newLab(t)
	must(t, d3.compare(d1, ordinary))
	d3.limit.Store(1)
	hurried, since := d3.hurried.Load(), d3.now()
	d1.open(tcp(1, 2001), tcp(2, 2002))
	f := d3.SyncFault()
	if f == nil || !strings.Contains(f.Message, "nf_conntrack_max") || d3.hurried.Load() == hurried || d3.Refusal(slot.Of(group)) != nil {
		t.Fatalf("fault %+v; the group: %v", f, d3.Refusal(slot.Of(group)))
	}
	if err := d3.compare(d1, ordinary); !errors.Is(err, conntrack.ErrFull) || !d3.Unproven(since).Has(slot.Default) {
		t.Errorf("a comparison with a full table: %v", err)
	}
	d3.limit.Store(0)
	if d3.Refusal(ordinary) == nil {
		t.Error("the refusal has ended without a comparison")
	}
	must(t, d3.compare(d1, ordinary))
	if d3.has("with room", tcp(1, 2001), tcp(2, 2002)); d3.SyncFault() != nil {
		t.Errorf("with room: %+v", d3.SyncFault())
	}
}

func TestKernelUsage(t *testing.T) {
	d1, _, d3 := newLab(t)
	d1.open(tcp(1, 2001), closed(tcp(2, 2002)), udp(3, 2003), udp(4, 2004), udp(5, 2005))
	for _, limit := range []int{70, 60} {
		d3.limit.Store(int64(limit))
		d3.pass()
		want := api.SNATStatus{Translations: 5, Ports: 3, PortLimit: 56448, Protocol: "udp", Source: "10.9.0.100", Server: "10.9.0.21:80", Entries: 5, EntryLimit: limit}
		if got := *d3.Status(); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	}
}

func TestPortsFault(t *testing.T) {
	for _, c := range []struct {
		ports        int
		owner, fault bool
	}{{51609, true, false}, {51610, true, true}, {64512, false, false}} {
		k := New(Config{Holds: func(slot.ID) bool { return c.owner }})
		k.report.Store(&report{status: &api.SNATStatus{Ports: c.ports, PortLimit: conntrack.SourcePorts}})
		if f := k.PortsFault(); (f != nil) != c.fault {
			t.Errorf("%+v: %v", c, f)
		}
	}
}

// TestKernelEntriesGoWithSourceNAT: they go with their service's key, and stay when the agent stops.
func TestKernelEntriesGoWithSourceNAT(t *testing.T) {
	d1, d2, d3 := newLab(t)
	d1.open(tcp(1, 2001))
	d2.open(grouped(tcp(2, 2002)))
	d3.stop()
	d3.has("after a stop", tcp(1, 2001), grouped(tcp(2, 2002)))
	d1.table = tableWith(t, vip)
	d1.hold(ordinary)
	d1.pass()
	d1.has("with one service", tcp(1, 2001))
	d1.table = tableWith(t)
	d1.hold(ordinary)
	await(t, "the end of the sockets", func() bool { d1.skip(time.Minute); d1.wake.Send(); return d1.report.Load() == nil })
	if d1.has("without any"); d1.events.Load() != nil || d1.opens.Load() != 1 {
		t.Errorf("opened the kernel %d times; listens: %t", d1.opens.Load(), d1.events.Load() != nil)
	}
}

// BenchmarkComparison includes the owner's work.
func BenchmarkComparison(b *testing.B) {
	const entries = 50_000
	d1, d2, d3 := newLab(b)
	d2.stop()
	d3.stop()
	d2.deaf.Store(true)
	d3.deaf.Store(true)
	d1.stop()
	for i := range entries {
		must(b, d1.packets.Put(tcp(1024+i, 1024+i), true))
	}
	for _, state := range []string{"empty", "complete"} {
		b.Run(state, func(b *testing.B) {
			for b.Loop() {
				if state == "empty" {
					b.StopTimer()
					must(b, d3.packets.Each(d3.packets.Remove))
					b.StartTimer()
				}
				must(b, d3.compare(d1, ordinary))
			}
			if n, _, err := d3.packets.Count(); n != entries {
				b.Fatalf("%d entries: %v", n, err)
			}
		})
	}
}

// TestKernelFormerOwnerForgetsAtOnce: the move has ended the connections to the next owner's server.
func TestKernelFormerOwnerForgetsAtOnce(t *testing.T) {
	d1, _, d3 := newLab(t)
	kept, ended, relayed := tcp(1, 2001), tcp(2, 2002), tcp(3, 2003)
	ended.Server = netip.MustParseAddrPort("10.9.0.11:80")
	d3.used.Store(true)
	d3.Arrive()
	d1.hold(0)
	d3.hold(ordinary)
	d3.open(kept, ended)
	d3.hold(0)
	d1.hold(ordinary)
	must(t, d3.compare(d1, ordinary))
	d3.has("after a short tenure", kept)
	d3.Arrive()
	d3.open(relayed)
	must(t, d3.compare(d1, ordinary))
	d3.has("while the address returns", kept, relayed)
}
