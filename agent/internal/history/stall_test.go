package history

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/events"
	"github.com/ipvs-ha/ipvs-ha/internal/spans"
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

func TestServiceEndsWithTheLeaseDuringAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, w := time.Now(), newWriter()
		s := newStore("d1", Clock{Wall: time.Now, Uptime: func() time.Duration { return time.Hour + time.Since(began) }})
		s.edit(func(b *book) { w.follow(b, spans.Event{Kind: events.Active, Time: began}, Look{}) })
		served := w.tenures["default"].span
		time.Sleep(30 * time.Second)
		// The agent wakes, and finds its program gone before it learns that its lease has ended long ago.
		dead, lapsed := Proof{Lacks: []string{"no process"}, Until: time.Now().Add(-time.Second)}, began.Add(10*time.Second)
		s.edit(func(b *book) {
			w.tenures["default"].judge(b, false, dead, b.present, settleTime)
			w.follow(b, spans.Event{Kind: events.Standby, Time: lapsed}, Look{Proofs: map[string]Proof{"default": dead}})
		})
		if !served.End.Equal(lapsed) {
			t.Errorf("it has served for %v, want 10 s", served.End.Sub(began))
		}
	})
}
