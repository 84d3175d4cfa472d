package track

import (
	"context"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Set replaces the objects. One that was tracked or tried before keeps its state. The state of any other is unknown
// until Run has checked it.
func (t *Tracker) Set(objects []Object) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.entries, t.trial = t.entriesFor(objects), nil
	t.wanted.Tell()
	t.learned.Send()
}

// Try watches those objects that are not tracked yet, without any effect on Faults, until the next Set or Try. It returns
// their faults when all were checked, or when ctx ends. A Set of the same objects then needs no moment without results.
func (t *Tracker) Try(ctx context.Context, objects []Object) []fault.Fault {
	t.mu.Lock()
	trial := slices.DeleteFunc(t.entriesFor(objects), func(e *entry) bool { return slices.Contains(t.entries, e) || t.idle(e) })
	t.trial = trial
	t.mu.Unlock()
	t.wanted.Tell()
	for {
		checked := t.checked.Next()
		t.mu.Lock()
		waits, faults := slices.ContainsFunc(trial, func(e *entry) bool { return !e.checked && !t.idle(e) }), t.faultsOf(trial)
		t.mu.Unlock()
		if !waits || ctx.Err() != nil {
			return faults
		}
		select {
		case <-ctx.Done():
		case <-checked:
		}
	}
}

// entriesFor returns one entry for each distinct object: the existing one, if there is one. The caller holds t.mu.
func (t *Tracker) entriesFor(objects []Object) (list []*entry) {
	existing := slices.Concat(t.entries, t.trial)
	for _, o := range objects {
		o = o.withDefaults()
		is := func(e *entry) bool { return e.equal(o) }
		switch i := slices.IndexFunc(existing, is); {
		case slices.ContainsFunc(list, is):
		case i >= 0:
			list = append(list, existing[i])
		default:
			list = append(list, successorOf(o, existing))
		}
	}
	return list
}

// successorOf returns a new entry with what is known of o, so that a reload that only changes its timing or groups
// forgets nothing.
func successorOf(o Object, existing []*entry) *entry {
	for _, e := range existing {
		if e.ID() == o.ID() && e.Invert == o.Invert {
			next := newEntry(o, e.past)
			if o.program() {
				next.ports = e.ports
			}
			return next
		}
	}
	return newEntry(o, &past{})
}

// equal compares checks by their content.
func (o Object) equal(other Object) bool {
	same := o.Check.Equal(other.Check)
	o.Check, other.Check = ipvs.Check{}, ipvs.Check{}
	return same && o == other
}
