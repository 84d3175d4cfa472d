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
