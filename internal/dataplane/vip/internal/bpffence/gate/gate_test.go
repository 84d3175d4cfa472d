package gate

import (
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// TestShortcutUnderRaces renews one slot while another opens and shuts.
func TestShortcutUnderRaces(t *testing.T) {
	g, end := &Gate{deadlines: &deadlines{}, used: 1<<slot.Count - 1}, time.Now().Add(time.Hour)
	for id := range g.used.All() {
		g.Permit(id, end, time.Hour)
	}
	var renewals sync.WaitGroup
	t.Cleanup(renewals.Wait)
	renewals.Go(func() {
		for t.Context().Err() == nil {
			g.Permit(2, end, time.Hour)
		}
	})
	for range 20_000 {
		if g.Permit(1, end, time.Hour); g.deadlines.all.Load() == 0 {
			t.Fatal("the owner of every slot has no shortcut")
		}
		if g.Shut(slot.Of(1)); g.deadlines.all.Load() != 0 {
			t.Fatal("the shortcut passes the packets of a shut slot")
		}
	}
}
