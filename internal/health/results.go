package health

import (
	"cmp"
	"container/list"
	"maps"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// results holds the newest Result of each target, ordered by time of change. Its methods may be
// called from any goroutine.
type results struct {
	changed notify.Change

	mu       sync.Mutex
	last     uint64     // number of the last change
	order    *list.List // of numbered, the last change at the back
	byTarget map[Target]*list.Element
	missing  map[Target]Missing // why the newest probe of a target has no result
}

type numbered struct {
	number uint64
	result *Result // never modified
}

func newResults() *results {
	return &results{order: list.New(), byTarget: map[Target]*list.Element{}, missing: map[Target]Missing{}}
}

func (r *results) set(result *Result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last++
	if old := r.byTarget[result.Target]; old != nil {
		r.order.Remove(old)
	}
	r.byTarget[result.Target] = r.order.PushBack(numbered{r.last, result})
}

func (r *results) drop(t Target) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if element := r.byTarget[t]; element != nil {
		r.order.Remove(element)
		delete(r.byTarget, t)
	}
	delete(r.missing, t)
}

// since returns the results that have changed after the change with that number, and the number of
// the last change.
func (r *results) since(number uint64) ([]Result, uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	count := 0
	for e := r.order.Back(); e != nil && e.Value.(numbered).number > number; e = e.Prev() {
		count++
	}
	changed := make([]Result, count) // one allocation: after startup there may be 10,000
	for e := r.order.Back(); count > 0; e = e.Prev() {
		count--
		changed[count] = *e.Value.(numbered).result
	}
	return changed, r.last
}

// setMissing records why the newest probe of t has no result; "" means that it has one.
func (r *results) setMissing(t Target, reason, remedy string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if reason == "" {
		delete(r.missing, t)
		return
	}
	r.missing[t] = Missing{Reason: reason, Remedy: remedy}
}

// Missing explains why probes have no result. The cause is on this host.
type Missing struct {
	Reason  string
	Targets int    // number of targets with this reason
	Example Target // one of them
	Remedy  string // for Example; empty: none is known
}

func (r *results) allMissing() []Missing {
	r.mu.Lock()
	defer r.mu.Unlock()
	byReason := map[string]Missing{}
	for target, one := range r.missing {
		m := byReason[one.Reason]
		if m.Targets == 0 || target.compare(m.Example) < 0 {
			m.Example, m.Remedy = target, one.Remedy
		}
		byReason[one.Reason] = Missing{one.Reason, m.Targets + 1, m.Example, m.Remedy}
	}
	all := slices.AppendSeq(make([]Missing, 0, len(byReason)), maps.Values(byReason))
	slices.SortFunc(all, func(a, b Missing) int {
		return cmp.Or(cmp.Compare(b.Targets, a.Targets), cmp.Compare(a.Reason, b.Reason))
	})
	return all
}

func (t Target) compare(o Target) int {
	return cmp.Or(cmp.Compare(t.Check, o.Check), t.Address.Compare(o.Address), cmp.Compare(t.Service.String(), o.Service.String()))
}
