package history

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

func TestStalledSuccessorIsNoWitness(t *testing.T) {
	for ago, want := range map[time.Duration]bool{time.Second: false, time.Minute: true} {
		synctest.Test(t, func(t *testing.T) {
			now, w := time.Now(), newWriter()
			rise := spans.Event{Kind: events.Active, Time: now, Former: "d1", Since: now.Add(-time.Second)}
			newStore("d2", Clock{Wall: time.Now, Uptime: func() time.Duration { return time.Hour }}).edit(func(b *book) {
				w.follow(b, rise, Look{Woke: now.Add(-ago)})
			})
			if heard := w.tenures["default"].span.Heard; heard.IsZero() == want {
				t.Errorf("after a stall %v ago, it has heard d1 at %v", ago, heard)
			}
		})
	}
}

// An owner looks last at second 10, and then stalls. Its lease ends 0.9 s later, unless it is stretched.
func TestServiceEndsBeforeAStall(t *testing.T) {
	const lastLook, leaseEnd = 10 * time.Second, 10900 * time.Millisecond
	type step func(began time.Time) observation
	proving := func(p Proof) observation { return observation{Look: Look{Proofs: map[string]Proof{"default": p}}} }
	unaware := func(time.Time) observation { return observation{} }
	findsNoProgram := func(time.Time) observation {
		return proving(Proof{Lacks: []string{"no process"}, Until: time.Now().Add(-10 * time.Millisecond)})
	}
	losesLease := func(began time.Time) observation {
		return observation{events: []spans.Event{{Kind: events.Standby, Time: began.Add(leaseEnd)}}}
	}
	renewsLate := func(began time.Time) observation {
		return proving(Proof{Lapsed: began.Add(leaseEnd), Renewed: time.Now()})
	}
	handsOver := func(time.Time) observation {
		return observation{events: []spans.Event{{Kind: events.Standby, Time: time.Now(), To: "d2"}}}
	}
	for name, c := range map[string]struct {
		stall time.Duration
		steps []step // one every 0.5 s
		want  time.Duration
	}{
		"it misses the program first":  {5 * time.Second, []step{findsNoProgram, losesLease}, lastLook},
		"it misses the lease first":    {5 * time.Second, []step{unaware, losesLease, findsNoProgram}, lastLook},
		"it serves alone":              {5 * time.Second, []step{renewsLate, findsNoProgram}, lastLook},
		"its lease lasts":              {2 * time.Second, []step{unaware, findsNoProgram}, lastLook},
		"its program fails much later": {2 * time.Second, []step{unaware, unaware, unaware, findsNoProgram}, 13490 * time.Millisecond},
		"it hands over":                {2 * time.Second, []step{handsOver}, 12 * time.Second},
		"the stall goes unnoticed":     {maxLookGap, []step{findsNoProgram, losesLease}, leaseEnd},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, w := time.Now(), newWriter()
			s := newStore("d1", Clock{Wall: time.Now, Uptime: func() time.Duration { return time.Hour + time.Since(began) }})
			write := func(o observation) { s.edit(func(b *book) { w.write(b, o) }) }
			write(observation{events: []spans.Event{{Kind: events.Started, Time: began}, {Kind: events.Active, Time: began}}})
			served := w.tenures["default"].span
			for time.Since(began) < lastLook {
				time.Sleep(proofInterval)
				write(observation{})
			}
			time.Sleep(c.stall)
			for _, step := range c.steps {
				write(step(began))
				time.Sleep(500 * time.Millisecond)
			}
			if got := served.End.Sub(began); got != c.want {
				t.Errorf("%s: it has served for %v, want %v", name, got, c.want)
			}
		})
	}
}
