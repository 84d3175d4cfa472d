package history

import (
	"context"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

func TestCrashLoopIsOneOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		for range 5 {
			w.hosts[0].broken = time.Now()
			w.run(2 * tick)
			w.hosts[0].repair()
			w.run(2 * tick)
		}
		w.run(5 * time.Second)
		if got, want := w.told(), "d1 outage 20, d1 outage-ended 24.5"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
	})
}

func TestCheckThatNeverPassedIsNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, zero: time.Now()}
		h := w.join("d1", 0)
		h.broken = time.Now()
		w.run(10 * time.Second)
		h.repair()
		w.run(5 * time.Second)
		if list := spans.Outages(h.periods()); len(list) > 0 || w.told() != "" || h.timeline() != "unknown 0.75, d1 10" {
			t.Errorf("%s; outages %+v; events %q", h.timeline(), list, w.told())
		}
	})
}

func TestDoubtIsNeitherServiceNorOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0, 0)
		h := w.hosts[0]
		h.doubted = time.Now()
		w.run(10 * time.Second)
		h.doubted = time.Time{}
		w.run(5 * time.Second)
		list := spans.Outages(w.hosts[1].periods())
		if got, want := w.hosts[1].timeline(), "d1 0.75, unknown 20, d1 30"; got != want || w.told() != "" {
			t.Errorf("%s, want %s; events %q", got, want, w.told())
		}
		if len(list) != 1 || strings.Join(list[0].Causes, "; ") != "a closed port on d1" {
			t.Errorf("outages: %+v", list)
		}
	})
}

func TestFailuresJustBeforeAMoveNeedAVerdict(t *testing.T) {
	for verdict, want := range map[string]string{"none": "d1 0.75, d2 28", "one port": "d1 0.75, d2 28", "the group": "d1 0.75, nobody 20"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 0, 0)
			first, second := w.hosts[0], w.hosts[1]
			first.failing = time.Now()
			w.run(8 * time.Second)
			first.handOver()
			w.run(10 * time.Second)

			if verdict != "none" {
				first.unserved = map[string]time.Time{spans.DefaultGroup: first.failing}
			}
			if verdict == "the group" {
				second.unanswered = first.failing
			}
			w.run(15 * time.Second)
			if got := second.starts(); got != want {
				t.Errorf("with a verdict on %s: %s, want %s", verdict, got, want)
			}
		})
	}
}

func TestNextOwnerLearnsOfAnOutageThatOnlyTrafficShows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0, time.Hour)
		owner := w.hosts[0]
		knows := func(when string, want bool) {
			t.Helper()
			w.run(5 * time.Second)
			for _, h := range w.hosts {
				if got := h.keeper.EndedUnanswered(api.DefaultGroup); got != want || h.keeper.EndedUnanswered("b") {
					t.Errorf("%s, %s would inherit an outage: %t", when, h.name, got)
				}
			}
		}
		knows("in service", false)
		owner.unanswered = time.Now()
		knows("without answers", true)
		owner.unanswered = time.Time{}
		knows("after the repair", false)
		for _, h := range w.hosts {
			h.broken = time.Now()
		}
		knows("without the program", false)
	})
}

func TestOnlyTheNewestOutageIsInherited(t *testing.T) {
	began := time.Now().Add(-time.Hour)
	span := func(kind spans.Kind, from, to time.Duration) spans.Span {
		return spans.Span{Kind: kind, Group: "b", Start: began.Add(from * time.Minute), End: began.Add(to * time.Minute)}
	}
	outage := span(spans.Unable, 10, 20)
	outage.Topics = []spans.Topic{{Traffic: true}}
	for name, c := range map[string]struct {
		other spans.Span
		want  bool
	}{
		"the service before it":            {span(spans.Serving, 0, 10), true},
		"a second owner that has left":     {span(spans.Serving, 12, 15), true},
		"a second owner that has stayed":   {span(spans.Serving, 0, 30), false},
		"the deletion of the group":        {span(spans.Removal, 20, 20), false},
		"a later owner without any record": {span(spans.Reported, 20, 30), false},
	} {
		k := Keeper{store: newStore("d1", *hostClock())}
		k.store.edit(func(b *book) {
			b.add(outage)
			b.add(c.other)
		})
		if got := k.EndedUnanswered("b"); got != c.want {
			t.Errorf("with %s, the outage is inherited: %t", name, got)
		}
	}
}

func TestOwnerAfterALongGapAwaitsTheCopies(t *testing.T) {
	took := time.Now()
	owner := &spans.Span{ID: "1", Kind: spans.Unable, Node: "d1", Start: took, Causes: []string{"no program"}}
	for _, tt := range []struct {
		gap, since time.Duration
		tells      bool
	}{{time.Second, 0, true}, {time.Minute, 0, false}, {time.Minute, copyDelay, true}} {
		gap := spans.Period{State: spans.Nobody, Start: took.Add(-tt.gap), Owners: []*spans.Span{owner}}
		starts, _, waits := untold([]spans.Period{gap}, "d1", took.Add(tt.since), time.Hour)
		if (len(starts) == 1) != tt.tells || !tt.tells && !waits {
			t.Errorf("%+v: %d events, waits: %t", tt, len(starts), waits)
		}
	}
}

func TestRestartedOwnerAwaitsTheCopies(t *testing.T) {
	now := time.Now()
	owner := &spans.Span{ID: "1", Kind: spans.Serving, Node: "d1", Start: now.Add(-time.Hour), End: now.Add(-time.Minute)}
	gap := spans.Period{State: spans.Nobody, Start: owner.End, Owners: []*spans.Span{owner}}
	for age, tells := range map[time.Duration]bool{copyDelay / 10: false, copyDelay: true} {
		starts, _, waits := untold([]spans.Period{gap}, "d1", now, age)
		if (len(starts) == 1) != tells || waits == tells {
			t.Errorf("%v after its start: %d events, waits: %t", age, len(starts), waits)
		}
	}
}

func TestNewMemberWithoutARecordCastsNoDoubtOnThePast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0, 0)
		w.hosts[0].shutDown()
		w.hosts[1].shutDown()
		w.run(20 * time.Second)
		w.hosts[0].start()
		w.hosts[1].start()
		w.run(20 * time.Second)
		before := w.hosts[0].timeline()
		w.join("d3", 0).kill()
		w.run(20 * time.Second)
		if after := w.hosts[0].timeline(); after != before || !strings.Contains(before, "nobody") {
			t.Errorf("%s has become %s", before, after)
		}
	})
}

func TestCutOffOwnerClaimsNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0, 0)
		w.hosts[0].unplugged = time.Now()
		w.run(20 * time.Second)
		if got, want := w.hosts[0].timeline(), "d1 0.75, unknown 20"; got != want || strings.Contains(w.told(), "d1") {
			t.Errorf("%s, want %s; events %s", got, want, w.told())
		}
	})
}

// A member that was away must not take the spans that the others have dropped meanwhile for an outage.
func TestFullRecordOpensNoGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0, 0, 0)
		w.hosts[2].shutDown()
		for _, h := range w.hosts[:2] {
			h.handOver()
			w.run(5 * time.Second)
		}
		w.hosts[0].keeper.store.edit(func(b *book) {
			for range maxSpans {
				b.add(spans.Span{Kind: "of a later release", Start: b.present.Add(-time.Second), Ending: spans.Closed})
			}
		})
		w.hosts[2].start()
		w.run(5 * time.Second)
		for _, h := range w.hosts {
			if list, _ := h.keeper.store.all(); len(list) > maxSpans || h.timeline() != "d1 25" {
				t.Errorf("%s has %d spans: %s", h.name, len(list), h.timeline())
			}
		}
	})
}

func TestWrongClockAtBootErasesNoFullRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0, 0)
		d1, d2 := w.hosts[0], w.hosts[1]
		d1.keeper.store.edit(func(b *book) { b.horizon = b.present.Add(-time.Minute) })
		setBy := func(skew time.Duration) func() { return func() { d1.skew = skew } }
		for _, step := range []func(){d1.powerOff, setBy(90 * time.Second), d1.start, d1.kill, d1.start, setBy(0)} {
			w.run(20 * time.Second)
			step()
		}
		w.run(20 * time.Second)
		for _, h := range []*host{d1, d2} {
			if len(spans.Outages(h.periods())) != 1 {
				t.Errorf("on %s: %s", h.name, h.timeline())
			}
		}
	})
}

func TestCopiedHorizonFollowsTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0, 0)
		d1, d2 := w.hosts[0], w.hosts[1]
		d1.keeper.store.edit(func(b *book) { b.horizon = b.present.Add(-time.Minute) })
		for _, d2.skew = range []time.Duration{time.Hour, 0} {
			w.run(20 * time.Second)
		}
		if _, horizon := d2.keeper.store.all(); d2.since(horizon) != -40*time.Second {
			t.Errorf("the horizon is at %v", d2.since(horizon))
		}
	})
}

func TestDamagedRecordInventsNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0, 0)
		for _, h := range w.hosts {
			h.handOver()
			w.run(20 * time.Second)
		}
		h, path := w.hosts[0], filepath.Join(t.TempDir(), fileName)
		h.shutDown()
		w.run(20 * time.Second)
		damaged := strings.ReplaceAll(string(h.disk), `"kind":"serving","node":"d2"`, "\x00\x00")
		if err := os.WriteFile(path, []byte(damaged), 0o600); err != nil {
			t.Fatal(err)
		}
		h.start()
		h.keeper.store = openStore(path, h.name, h.keeper.store.Clock, silently)
		// As in a real start, the first exchange reaches nobody.
		h.observe(false)
		h.keeper.tell(h.keeper.record(h.keeper.exchange(t.Context(), false)))
		w.run(20 * time.Second)
		if got, want := h.timeline(), "d1 0.75, d2 20, d1 40, d2 60"; got != want || w.told() != "" {
			t.Errorf("%s, want %s; events %q", got, want, w.told())
		}
	})
}

func TestRecordOutlivesItsAgent(t *testing.T) {
	dir, h := t.TempDir(), &host{world: &world{}}
	open := func() *Keeper {
		log := events.NewLog("d1", nil, silently)
		never := func() <-chan struct{} { return nil }
		clock := &Clock{Boot: "1", Wall: time.Now, Uptime: func() time.Duration { return time.Hour }}
		return Open(Config{Name: "d1", DataDir: dir, Node: h, Events: log, Collector: events.NewCollector(h, log), Changed: never, Logger: silently, Clock: clock})
	}
	// The fake clock keeps a slow disk from ending the last write.
	synctest.Test(t, func(t *testing.T) {
		k := open()
		for _, kind := range []string{events.Started, events.Serving, events.Withdrawn} {
			k.Events.Add(api.Event{Kind: kind, Groups: []string{"a"}, OneOwner: true, From: "lease ended", Cause: strings.Repeat("ä", maxCause)})
		}
		stopped, stop := context.WithCancel(t.Context())
		stop()
		_ = k.Run(stopped, stopped)
		want, _ := k.store.all()
		path := filepath.Join(dir, fileName)
		text, _ := os.ReadFile(path)
		if err := os.WriteFile(path, append(text, "{}\nnull\n\x00\x00\n{\"id\": \"torn"...), 0o600); err != nil {
			t.Fatal(err)
		}
		again := open()
		if got, _ := again.store.all(); len(got) != 2 || !reflect.DeepEqual(got, want) || again.store.ended != "" {
			t.Errorf("got  %+v\nwant %+v\nended %q", got, want, again.store.ended)
		}
	})
}

// After a power cut, a pair hears only each other's beacons, so d2 does not learn that d1 has rebooted.
func TestBeaconsExtendNoServiceOverAPowerCut(t *testing.T) {
	for _, together := range []time.Duration{5 * time.Second, 20 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 0, 0)
			d1, d2 := w.hosts[0], w.hosts[1]
			// The copy on the disk of d2 is as old as the last move.
			for _, h := range w.hosts {
				h.handOver()
				w.run(time.Second)
			}
			d1.powerOff()
			d2.powerOff()
			w.run(3 * time.Second)
			d1.walled = true
			d1.start()
			d2.start()
			w.run(together)
			d1.powerOff()
			w.run(10 * time.Second)
			if err := d2.compare(false, map[string]int{}); err != nil {
				t.Errorf("after %v: %v: %s", together, err, d2.timeline())
			}
		})
	}
}

// A witness never knows the table, and a director does not until it has caught up.
func TestGroupHasAnOutageWithoutTheTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newWorld(t, 0).hosts[0]
		h.event(spans.Event{Kind: events.Serving, Groups: []string{"kept", "deleted"}, OneOwner: true})
		h.run(5 * time.Second)
		h.event(spans.Event{Kind: events.Withdrawn, Groups: []string{"kept"}, OneOwner: true, From: "lease ended"})
		h.event(spans.Event{Kind: events.Withdrawn, Groups: []string{"deleted"}, OneOwner: true})
		h.run(5 * time.Second)
		if list := spans.Outages(h.periods()); len(list) != 1 || !reflect.DeepEqual(list[0].Groups, []string{"kept"}) {
			t.Errorf("outages: %+v", list)
		}
	})
}
