package history

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

// noteReport writes what releases up to 0.8.0 have stored beside a member without a record: since when it says that it serves.
func (h *host) noteReport(older *host) {
	if !older.owner {
		return
	}

	h.keeper.store.edit(func(b *book) {
		start := b.present.Add(-time.Since(older.rose).Truncate(time.Second))
		for _, e := range b.entries {
			own := e.Kind == spans.Reported && strings.HasPrefix(e.ID, b.run)
			if own && e.Other == older.name && start.Sub(e.Start).Abs() <= spans.Accuracy {
				b.prove(e, b.present)
				return
			}
		}
		b.add(spans.Span{Kind: spans.Reported, Other: older.name, Group: api.DefaultGroup, Start: start, End: b.present, Ending: spans.Closed, Causes: []string{""}})
	})
}

func (h *host) answerEvents(ctx context.Context, body []byte) ([]byte, error) {
	return peers.Answer(ctx, peers.Events, body, h.keeper.Collector.Own)
}

// flood makes all events of h expire.
func (h *host) flood() {
	for range api.MaxEvents {
		h.roles.Add(api.Event{Kind: events.Reloaded, Time: h.wall()})
	}
}

func (h *host) upgrade() {
	h.shutDown()
	h.older = false
	h.start()
}

// TestExpiredEvents gives a pair one step every 10 s, from second 20 on. d1 serves first, and both begin with a release
// that keeps no record. The stored records of clusters that were upgraded in that way must still be read.
func TestExpiredEvents(t *testing.T) {
	var d1, d2 *host
	on := func(h **host, do func(*host)) func() { return func() { do(*h) } }
	upgrade, flood, handOver, start := (*host).upgrade, (*host).flood, (*host).handOver, (*host).start
	stop := func(h *host) { h.resign("", "shut down without a handover"); h.kill() }
	third := func() { d1.join("d3", 0) }
	// 0.6.0 records no reports.
	unreported := func(h *host) {
		for _, o := range h.up() {
			o.keeper.store.edit(func(b *book) {
				for id, e := range b.entries {
					if e.Kind == spans.Reported {
						delete(b.entries, id)
					}
				}
			})
		}
	}
	for name, c := range map[string]struct {
		steps []func()
		want  string
	}{
		"an older owner": {
			[]func(){on(&d1, upgrade), on(&d2, flood), func() {}},
			"d1 0.75, d2 20",
		},
		"its upgrade, a restart and a third member": {
			[]func(){on(&d1, upgrade), on(&d2, flood), on(&d2, upgrade), on(&d2, flood), on(&d2, (*host).shutDown), on(&d2, start), third},
			"d1 0.75, d2 20, d1 40",
		},
		"a handover from a release with a record": {
			[]func(){on(&d1, upgrade), on(&d2, handOver), on(&d1, handOver), on(&d2, flood), on(&d2, upgrade), on(&d2, flood)},
			"d1 0.75, d2 20, d1 30, d2 40, d1 60",
		},
		"the owner is upgraded first": {
			[]func(){on(&d1, handOver), on(&d2, flood), on(&d2, upgrade), on(&d1, upgrade)},
			"d1 0.75, d2 20, d1 40, d2 50",
		},
		"the standby is upgraded first": {
			[]func(){on(&d1, handOver), on(&d2, flood), on(&d1, upgrade), on(&d2, upgrade), on(&d2, flood)},
			"d1 0.75, d2 20, d1 50",
		},
		"a takeover has expired": {
			[]func(){on(&d1, stop), on(&d1, start), on(&d2, flood), on(&d1, upgrade), on(&d2, upgrade)},
			"d1 0.75, unknown 20, d2 21, d1 60",
		},
		"neither spans nor events": {
			[]func(){
				on(&d1, upgrade), on(&d2, handOver), on(&d1, handOver), on(&d2, upgrade),
				on(&d2, unreported), on(&d2, flood), func() {},
			},
			"d1 0.75, unknown 20, d1 30, unknown 40, d1 50",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &world{t: t, zero: time.Now(), startOlder: true}
				d1, d2 = w.join("d1", 0), w.join("d2", 0)
				w.startOlder = false
				w.run(20 * time.Second)
				for _, step := range c.steps {
					step()
					w.run(10 * time.Second)
				}
				for _, h := range w.recording() {
					if got := h.timeline(); got != c.want {
						t.Errorf("on %s:\ngot  %s\nwant %s", h.name, got, c.want)
					}
				}
				if told := w.told(); told != "" {
					t.Errorf("events: %s", told)
				}
			})
		})
	}
}
