package history

import (
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

// starts returns the timeline without the causes of its outages.
func (h *host) starts() string {
	return regexp.MustCompile(` \(.*?\)`).ReplaceAllString(h.timeline(), "")
}

// The program stops at second 20, and its check says so only after something else has interrupted the service.
func TestOutageBeginsWithItsOldestCause(t *testing.T) {
	// Each stretch of time is in turn served, and lacks a VIP.
	for name, c := range map[string]struct {
		stretches        []time.Duration
		timeline, events string
	}{
		"during another outage": {[]time.Duration{time.Second, time.Second}, "d1 0.75, nobody 20, d1 25", "d1 outage 21, d1 outage-ended 25"},
		"after another outage": {
			[]time.Duration{time.Second, time.Second, 4 * time.Second},
			"d1 0.75, nobody 20, d1 29", "d1 outage 21, d1 outage-ended 22, d1 outage 22, d1 outage-ended 29",
		},
		"during the second of two": {
			[]time.Duration{time.Second, time.Second, 4 * time.Second, time.Second},
			"d1 0.75, nobody 20, d1 30", "d1 outage 21, d1 outage-ended 22, d1 outage 26, d1 outage-ended 30",
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 0, time.Hour)
			h, stopped := w.hosts[0], time.Now()
			for i, length := range c.stretches {
				began := time.Now()
				h.amend = func(p *Proof) {
					if i%2 == 1 {
						*p = Proof{Lacks: []string{"attaching"}, Until: began.Add(-time.Microsecond)}
					}
				}
				w.run(length)
			}

			h.amend = func(p *Proof) { *p = Proof{Lacks: []string{"no program"}, Until: stopped, Witnessed: stopped} }
			w.run(3 * time.Second)
			h.amend = nil
			w.run(15 * time.Second)

			if got := w.hosts[1].starts(); got != c.timeline || w.told() != c.events {
				t.Errorf("%s: %s, want %s; events %q, want %q", name, got, c.timeline, w.told(), c.events)
			}
		})
	}
}

func TestOnlyARecentWitnessBackdatesAnOutage(t *testing.T) {
	for name, older := range map[string]func(began time.Time) Proof{
		"a guess":    func(began time.Time) Proof { return Proof{Until: began.Add(-15 * time.Second)} },
		"an old one": func(began time.Time) Proof { return Proof{Witnessed: began.Add(-time.Hour)} },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 0)
			h := w.hosts[0]
			h.broken = time.Now()
			w.run(2 * time.Second)

			h.amend = func(p *Proof) {
				*p = older(h.broken)
				p.Lacks = []string{"cut off"}
			}
			w.run(2 * time.Second)
			if got, want := h.starts(), "d1 0.75, nobody 20"; got != want {
				t.Errorf("%s: %s, want %s", name, got, want)
			}
		})
	}
}

// The fence shuts at second 20, its lease ends half a second later, and both return at second 22.
func TestLapsesOfFenceAndLeaseAreOneOutage(t *testing.T) {
	fence, lease := [2]time.Duration{0, 2 * tick}, [2]time.Duration{2 * tick, 2 * time.Second}
	for _, lapses := range [][][2]time.Duration{{fence, lease}, {lease, fence}, {fence, {0, lease[1]}}, {{0, lease[1]}, fence}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 0, 0)
			h, shut := w.hosts[0], time.Now()
			w.run(lease[1])
			for _, l := range lapses {
				h.amend = func(p *Proof) { *p = Proof{Lapsed: shut.Add(l[0]), Renewed: shut.Add(l[1]), LapseCause: "late"} }
				w.run(tick)
			}
			h.amend = nil
			w.run(15 * time.Second)

			if got, want := w.hosts[1].starts(), "d1 0.75, nobody 20, d1 22"; got != want {
				t.Errorf("%v: %s, want %s", lapses, got, want)
			}
		})
	}
}

// The fence shuts a moment before the lease of an owner that is cut off ends.
func TestLapseAtTheEndOfALeaseHidesNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0, 0, 0)
		h, answered := w.hosts[0], time.Now()
		w.run(time.Second)

		h.amend = func(p *Proof) { p.Lapsed, p.Renewed = time.Now().Add(-2*time.Millisecond), time.Now() }
		h.observe(false)
		h.amend, h.owner, h.apart = nil, false, true
		h.event(spans.Event{Kind: events.Standby, Since: answered, Cause: "lease not renewed"})
		w.run(tick)

		if first := h.periods()[0]; !first.End.Equal(answered) || first.EndCause != "lease not renewed" {
			t.Errorf("the last answer came at 20: %s", h.timeline())
		}
	})
}

func TestLapseProlongsAnOutageThatHasJustEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		h := w.hosts[0]
		h.broken = time.Now()
		w.run(2 * time.Second)
		h.repair()
		w.run(time.Second)

		h.amend = func(p *Proof) {
			p.Lapsed = h.mended.Add(tick)
			p.Renewed = h.mended.Add(time.Second)
		}
		w.run(tick)
		h.amend = nil
		w.run(5 * time.Second)
		if got, want := h.starts(), "d1 0.75, nobody 20, d1 23"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
	})
}

// The owner hands over at second 21, and only its successor sees enough failures for a verdict.
func TestOutageBeginsWithTheLastClientBeforeAMove(t *testing.T) {
	for name, c := range map[string]struct {
		// These are the owner's last client, and the start of the successor's verdict, from the move on.
		served, since time.Duration
		want          string
	}{
		"both fail":            {-time.Second, -tick, "d1 0.75, nobody 20"},
		"the successor serves": {-time.Second, 2 * time.Second, "d1 0.75, d2 21, nobody 23"},
		"an outdated verdict":  {-time.Second, -time.Minute, "d1 0.75, nobody 21"},
		"no client has come":   {-time.Minute, -tick, "d1 0.75, nobody 21"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 0, time.Hour)
			first, second := w.hosts[0], w.hosts[1]
			w.run(time.Second)
			moved := time.Now()
			first.amend = func(p *Proof) { p.Served = moved.Add(c.served) }
			first.handOver()
			w.run(15 * time.Second)

			second.amend = func(p *Proof) { *p = Proof{Lacks: []string{"connections fail"}, Until: moved.Add(c.since)} }
			first.unserved = map[string]time.Time{spans.DefaultGroup: moved.Add(c.since)}
			w.run(15 * time.Second)
			for _, h := range w.hosts {
				if got := h.starts(); got != c.want {
					t.Errorf("%s: %s has %s, want %s", name, h.name, got, c.want)
				}
			}
		})
	}
}

func TestFormerOwnerRestsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0, 0)
		h := w.hosts[0]
		h.amend = func(p *Proof) { p.Served = time.Now().Add(-time.Second) }
		h.handOver()

		for _, want := range []time.Duration{proofInterval, spans.CopyInterval} {
			w.run(verdictWait * 2 / 3)
			h.keeper.store.edit(func(b *book) {
				if pace := h.writer.write(b, observation{cluster: h.State()}); pace != want {
					t.Errorf("it looks every %s, want %s", pace, want)
				}
			})
		}
	})
}
