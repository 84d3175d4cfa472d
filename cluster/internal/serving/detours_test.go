package serving

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/grouplease"
)

// TestDetoursOverTCP queues detours faster than they are sent.
func TestDetoursOverTCP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, formation{nodes: 3, groups: 2}, 1)
		w.await("owners", time.Minute, func() bool { return w.ownedWithout(nil) })
		g, witness := w.hosts[0].current().Groups(), w.hosts[2]
		g.step(func() {
			k := g.link(witness.id)
			clear(k.detours)
			k.askedTCP = true
			for sent := range time.Duration(2) {
				for i := range 2 * maxDetours {
					groupNode{g}.Detour(witness.id, grouplease.Detour{From: fmt.Sprintf("%016x", i/4), To: fmt.Sprintf("%016x", i%4), Ask: grouplease.Ask{Sent: sent}})
				}
			}
			waiting := slices.Collect(maps.Values(k.detours))
			for _, b := range waiting {
				if m, err := parseGroupMessage(b); err != nil || m.ask.Sent != 1 {
					t.Errorf("%+v is not the newest: %v", m, err)
				}
			}
			if len(waiting) != maxDetours {
				t.Errorf("%d detours wait, want %d", len(waiting), maxDetours)
			}
		})
		w.await("an empty queue", time.Minute, func() bool {
			g.mu.Lock()
			defer g.mu.Unlock()
			return len(g.link(witness.id).detours) == 0
		})
	})
}
