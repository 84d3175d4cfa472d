package cluster

import (
	"cmp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// A tenureLog records the calls to Record, by node.
type tenureLog struct {
	mu   sync.Mutex
	told map[string][]Tenure
}

func (l *tenureLog) on(node string) func(Tenure) {
	return func(t Tenure) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.told[node] = append(l.told[node], t)
	}
}

// await waits for a tenure of node that satisfies a condition, and returns it.
func (l *tenureLog) await(t *testing.T, node string, is func(Tenure) bool) Tenure {
	t.Helper()
	var found Tenure
	eventually(t, "a tenure of "+node, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		i := slices.IndexFunc(l.told[node], is)
		if i >= 0 {
			found = l.told[node][i]
		}
		return i >= 0
	})
	return found
}

// checkOrder fails the test unless the steps of a takeover are in order.
func checkOrder(t *testing.T, tenure Tenure) {
	t.Helper()
	steps := []time.Duration{tenure.Freed, tenure.Stood, tenure.Elected, tenure.Leased}
	if tenure.Rise == lease.Handover { // the former leader serves until the new one is ready
		steps = []time.Duration{tenure.Stood, tenure.Elected, cmp.Or(tenure.Freed, tenure.Elected), tenure.Leased} // the report of the release may be lost
	} else if tenure.Freed == 0 {
		t.Error("the end of the former lease is unknown")
	}
	if !slices.IsSorted(steps) {
		t.Errorf("the steps %v are not in order", steps)
	}
}

func TestTenuresSayHow(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		l := &tenureLog{told: map[string][]Tenure{}}
		_, w, nodes := leased(t, func(c *Config) { ownerOf(c).record = l.on(c.Node) })
		eventually(t, "names", func() bool {
			for _, r := range nodes {
				for _, m := range r.State().Members {
					if e := r.book.get(m.ID); e.Name == "" && !m.Local {
						return false
					}
				}
			}
			return true
		})
		first := nodes[0].cfg.Node
		began := l.await(t, first, func(x Tenure) bool { return x.Ended == 0 })
		if began.Rise != lease.Timers || began.Term == 0 || began.Elected > began.Leased {
			t.Errorf("the first tenure: %+v", began)
		}

		nodes[0].cut()
		awaitHolder(t, w, first, nodes[1:])
		second, _ := w.held()
		got := l.await(t, second, func(x Tenure) bool { return x.Ended == 0 })
		if got.Rise != lease.Succession || got.Former != first || got.Term <= began.Term {
			t.Errorf("after %s was cut off: %+v", first, got)
		}
		checkOrder(t, got)
		lost := l.await(t, first, func(x Tenure) bool { return x.Fall == lease.Unheard })
		if len(lost.Silent) != 2 || lost.Term != began.Term || lost.Since == 0 || lost.Since > lost.Ended {
			t.Errorf("the end of %s: %+v, want both others silent", first, lost)
		}
		nodes[0].isCut.Store(false)
		formed(t, nodes...)

		leader, others := leaderOf(nodes...)
		former, target, term := leader.cfg.Node, others[0].cfg.Node, leader.State().Term
		succeed(t, leader.Transfer(t.Context(), target))
		got = l.await(t, target, func(x Tenure) bool { return x.Ended == 0 && x.Term > term })
		lost = l.await(t, former, func(x Tenure) bool { return x.Ended != 0 && x.Term == term })
		if got.Rise != lease.Handover || got.Former != former || got.Reason != "an operator asked for it" {
			t.Errorf("after a transfer: %+v", got)
		}
		checkOrder(t, got)
		if lost.Fall != lease.Given || lost.Heir != target || lost.Why != "an operator asked for it" {
			t.Errorf("the end of %s: %+v", former, lost)
		}
	})
}
