package status

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	settleTime = 5 * time.Second // in which a change of the table must reach every member and the owner's interfaces
	settleStep = time.Second     // changes within it share one entry, which limits their number
)

// A past remembers when the replicated state changed, by this node's clock. It is safe for concurrent use.
type past struct {
	mu      sync.Mutex
	tables  []pastTable              // oldest first; only the first may have settled
	drained map[string]time.Duration // since when, by director
}

type pastTable struct {
	table        ipvs.Table
	revision     uint64
	began, ended time.Duration // of the changes that led to it
}

// Run notes the changes of the replicated state until ctx ends.
func (r *Reporter) Run(ctx context.Context) error {
	for {
		changed := r.replica.Changed()
		state := r.replica.State()
		r.past.note(state.Table(), state.Revision(), state.Directors(), boottime.Now())
		r.formation.note(r.node.State(), boottime.Now())
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

func (p *past) note(table ipvs.Table, revision uint64, directors []fsm.Director, now time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch last := len(p.tables) - 1; {
	case last >= 0 && p.tables[last].revision == revision:
	case last >= 0 && p.tables[last].revision > revision: // the state was replaced
		p.tables = []pastTable{{table, revision, now, now}}
	case last >= 0 && now-p.tables[last].began < settleStep:
		p.tables[last] = pastTable{table, revision, p.tables[last].began, now}
	default:
		p.tables = append(p.tables, pastTable{table, revision, now, now})
	}
	p.forget(now)
	drained := map[string]time.Duration{}
	for _, d := range directors {
		if d.Drained {
			drained[d.Node] = cmp.Or(p.drained[d.Node], now)
		}
	}
	p.drained = drained
}

// forget drops the tables before the newest that has settled.
func (p *past) forget(now time.Duration) {
	for len(p.tables) > 1 && now-p.tables[1].ended >= settleTime {
		p.tables = slices.Delete(p.tables, 0, 1)
	}
}

// settled returns the newest table that this node has had for settleTime. Both results are zero if there is none.
func (p *past) settled(now time.Duration) (ipvs.Table, uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forget(now)
	if len(p.tables) == 0 || now-p.tables[0].ended < settleTime {
		return ipvs.Table{}, 0
	}
	return p.tables[0].table, p.tables[0].revision
}

// drains returns for how long each drained director has been that. It counts from this agent's start at most.
func (p *past) drains(now time.Duration) map[string]time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()

	lasted := map[string]time.Duration{}
	for name, since := range p.drained {
		lasted[name] = now - since
	}
	return lasted
}

// longDrains returns a note for each director whose drain may be forgotten.
func (p *past) longDrains(nodes []api.NodeStatus, now time.Duration) (list []api.Fault) {
	drains := p.drains(now)
	for _, n := range nodes {
		if lasted := drains[n.Name]; lasted >= maxDrain {
			message := "has been drained for more than " + api.Age(int64(lasted/time.Second)) + ", and is missing as a standby"
			list = append(list, newFault(fault.DrainedLong, message, n.Name))
		}
	}
	return list
}
