package natsync

import (
	"bytes"
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func source(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 9, 1, byte(i)}) }

// pooled returns a table whose service has so many source addresses.
func pooled(t *testing.T, size int) ipvs.Table {
	var sources []netip.Addr
	for i := range size {
		sources = append(sources, source(1+i))
	}
	key, err := ipvs.ParseServiceKey("tcp+udp://" + vip.String() + ":80")
	must(t, err)
	snat, err := ipvs.SNATFrom(sources...)
	must(t, err)
	return ipvs.TableOf(ipvs.Service{Key: key, SNAT: snat})
}

func ownerOf(t ipvs.Table) *Keeper {
	k := New(Config{Holds: func(slot.ID) bool { return true }, Hurry: func() {}})
	k.Set(t, slots, ordinary)
	return k
}

func TestMergedRecordsKeepTheirOrder(t *testing.T) {
	a, b, samePort := tcp(1, 2001), tcp(2, 2002), tcp(3, 2001)
	got := ownerOf(tableWith(t, vip)).records([]conntrack.Event{
		{Translation: closed(a)},
		{Translation: b, New: true},
		{Translation: closed(a), Gone: true},
		{Translation: samePort, New: true},
		{Translation: samePort, Gone: true},
		{Translation: a, New: true},
		{Translation: closed(b)},
	}, map[key]int{})
	var want []byte
	for _, r := range []conntrack.Record{{Translation: closed(a), Gone: true}, {Translation: closed(b)}, {Translation: samePort, Gone: true}, {Translation: a}} {
		r.Owner = true
		want = r.Append(want)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("%x, want\n%x", got, want)
	}
}

// TestKernelNextOwnerDoesNotGather: packets are about to need the copies that IPVS deletes.
func TestKernelNextOwnerDoesNotGather(t *testing.T) {
	d1, _, d3 := newLab(t)
	d1.open(tcp(1, 2001))
	for range 3 {
		must(t, d3.packets.Remove(tcp(1, 2001)))
		d3.Take(nil)
		await(t, "the copy", func() bool { return len(d3.entries()) == 1 })
	}
}

// TestKernelRestoresWithBareEvents: before Linux 5.11, the event of a deletion has only the tuples.
func TestKernelRestoresWithBareEvents(t *testing.T) {
	d1, _, d3 := newLab(t)
	list := []conntrack.Translation{tcp(1, 2001), udp(2, 2002), closed(tcp(3, 2003)), udp(4, 2004)}
	kernel, err := d3.opened()
	must(t, err)
	for i, one := range list {
		if d1.open(one); i == 3 {
			d1.end(one)
		}
		must(t, kernel.Remove(one)) // without an event
		d3.handle(conntrack.Event{Translation: one.Identity(), Gone: true}, false)
	}
	d3.has("after the events", list[:2]...)
}

func TestKernelHalfClosedCopiesLast(t *testing.T) {
	d1, d2, d3 := newLab(t)
	one := tcp(1, 2001)
	d1.open(one)
	d3.deaf.Store(true)
	one.State, one.Timeout = 5, 60
	d1.open(one)
	must(t, d3.compare(d1, ordinary))
	for _, d := range []*director{d2, d3} {
		if got := d.entries()[one.Identity()]; got.State != one.State || time.Duration(got.Timeout)*time.Second < 3*d.Pause() {
			t.Errorf("%+v, with a comparison every %v", got, d.Pause())
		}
	}
	d1.end(one)
	d2.has("after its end")
}

// TestKernelComparesAtAnyRate: closed connections neither lengthen the list without limit, nor go because it lacks them.
func TestKernelComparesAtAnyRate(t *testing.T) {
	d1, _, d3 := newLab(t)
	d1.maxClosed, d3.maxClosed = 2, 5
	var list []conntrack.Translation
	for i := range 200 {
		list = append(list, closed(tcp(10+i, 3000+i)))
	}
	d1.open(list...)
	d3.deaf.Store(true)
	d1.open(tcp(1, 2001))
	var sent bytes.Buffer
	if must(t, d1.Write(t.Context(), &sent, ordinary)); sent.Len() != 8+3*32 {
		t.Errorf("the list has %d bytes, want three records", sent.Len())
	}
	for range 2 {
		must(t, d3.compare(d1, ordinary))
		d3.skip(moveTime)
	}
	d3.has("after two rounds", append(list, tcp(1, 2001))...)
	if room := (fill{limit: 50_000_000}).capacity(); room != 50_000_000 {
		t.Errorf("room for %d entries", room)
	}
}

func TestKernelComparisonCountsThePorts(t *testing.T) {
	d1, _, d3 := newLab(t)
	d1.open(tcp(1, 2001))
	d1.stop()
	d3.stop()
	must(t, d3.compare(d1, ordinary))
	for _, d := range []*director{d1, d3} {
		before := d.passes.Load()
		d.now = func() time.Duration { return time.Hour } // no second pass becomes due
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = d.Run(ctx) })
		await(t, "the count", func() bool { return d.Status() != nil })
		if passes := d.passes.Load() - before; passes != 0 || d.Status().Ports != 1 {
			t.Errorf("%+v after %d more passes", d.Status(), passes)
		}
		cancel()
		running.Wait()
	}
}

func TestKernelPoolChanges(t *testing.T) {
	d1, _, d3 := newLab(t)
	var list []conntrack.Translation
	for _, size := range []int{1, 2, 3, 2} {
		for _, d := range []*director{d1, d3} {
			d.table = pooled(t, size)
			d.hold(slot.Set(d.leases.Load()))
			d.pass()
		}
		if len(list) < size {
			one := tcp(size, 2000)
			one.Source = netip.AddrPortFrom(source(size), 2000)
			list = append(list, one)
			d1.open(one)
		}
		d1.has("the owner", list[:size]...)
		d3.has("the standby", list[:size]...)
	}
}

func TestAddressesNeeded(t *testing.T) {
	for _, c := range []struct{ pool, rate, open, want int }{
		{1, 400, 0, 1}, {1, 600, 0, 2}, {1, 2000, 0, 3}, {2, 750, 0, 1}, {2, 751, 0, 2}, {2, 20_000, 100, 27}, {2, 700, 50_000, 2},
	} {
		k, one := ownerOf(pooled(t, c.pool)), tcp(1, 2000)
		one.Source = netip.AddrPortFrom(source(1), 2000)
		k.meter.rates(0)
		for range rateTime / time.Second {
			k.records(slices.Repeat([]conntrack.Event{{Translation: one, New: true}, {Translation: one}}, c.rate), map[key]int{})
		}
		counted := census{pools: map[pool]*ports{{target{one.Protocol, server}, source(1)}: {all: 60_000, open: c.open}}}
		r := counted.report(k.view.Load(), fill{}, k.meter.rates(rateTime))
		k.report.Store(&r)
		want := api.SNATDemand{Protocol: "tcp", Server: server.String(), Rate: c.rate, Open: c.open, Addresses: c.want}
		if remedy := k.PortsFault().Remedy; r.status.Demand != want || strings.Contains(remedy, "needs 27 source") != (c.want == 27) {
			t.Errorf("%+v: %+v; %s", c, r.status.Demand, remedy)
		}
	}
	if got := newServices(pooled(t, 2)).demand(unix.IPPROTO_UDP, 10, 1000); int(got) != 7 {
		t.Errorf("300,000 UDP flows fill %v addresses", got)
	}
}

// TestKernelLateRecordsHitNoOther: the next owner has given the port of a recent copy to another client.
func TestKernelLateRecordsHitNoOther(t *testing.T) {
	former, other, next := newLab(t)
	old, young := closed(tcp(1, 2001)), tcp(2, 2001)
	former.open(old)
	next.Take(nil)
	next.open(young)
	former.open(old)
	former.end(old)
	next.has("the next owner", young)
	other.has("the standby", young)
}

// BenchmarkTake is a standby's work for twenty connections, each with a record for its start, its end and its deletion.
func BenchmarkTake(b *testing.B) {
	d1, d2, d3 := newLab(b)
	d1.stop() // the kernel builds events for the listeners of all namespaces
	d2.stop()
	d3.StandBy(true)
	d3.pass()

	var messages [3][]byte
	for i := range 20 {
		one := tcp(2000+i, 3000+i)
		for j, t := range []conntrack.Translation{one, closed(one), closed(one)} {
			messages[j] = conntrack.Record{Translation: t, Owner: true, Gone: j == 2}.Append(messages[j])
		}
	}
	for b.Loop() {
		for _, m := range messages {
			d3.Take(m)
		}
	}
}

func TestPauseWithUDP(t *testing.T) {
	for protocol, want := range map[string]time.Duration{"tcp": time.Minute, "udp": 20 * time.Second, "tcp+udp": 20 * time.Second} {
		key, err := ipvs.ParseServiceKey(protocol + "://10.9.0.100:80")
		must(t, err)
		if got := ownerOf(ipvs.TableOf(ipvs.Service{Key: key, SNAT: ipvs.SNAT{Auto: true}})).Pause(); got != want {
			t.Errorf("%s: %v, want %v", protocol, got, want)
		}
	}
}

// TestRecentKeepsOpenCopies: only they are restored, and most records are about ends.
func TestRecentKeepsOpenCopies(t *testing.T) {
	var r recent
	write := func(one conntrack.Translation, a conntrack.Action) {
		c := &conntrack.Change{Translation: one, Action: a, Written: a != conntrack.Remove}
		r.hint(c, 0)
		r.note(c, 0)
	}
	place := func(one conntrack.Translation) key { _, reply := tuples(one); return reply % maxRecent }
	open, other := tcp(1, 2001), tcp(2, 2002)
	for place(other) != place(open) {
		other.Server = netip.AddrPortFrom(other.Server.Addr().Next(), 80)
	}
	for one, stays := range map[conntrack.Translation]bool{other: true, open: false, tcp(3, 2001): false} {
		for action, end := range map[conntrack.Action]conntrack.Translation{conntrack.Offer: closed(one), conntrack.Remove: one} {
			write(open, conntrack.Force)
			write(end, action)
			if got := r.update(open.Identity(), 0); (got.Timeout == open.Timeout) != stays {
				t.Errorf("after the action %d for %+v: %+v", action, end, got)
			}
		}
	}
}

func TestUnscaledCopyLags(t *testing.T) {
	for _, unscaled := range []bool{false, true} {
		if s := (state{timeout: 9000, tcp: 3, assured: true, unscaled: unscaled}); s.lags(tcp(1, 2001)) != unscaled {
			t.Errorf("%+v lags: %t", s, !unscaled)
		}
	}
}
