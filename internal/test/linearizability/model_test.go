package linearizability

import (
	"fmt"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// keptRevisions is the length of the history, in which a rollback finds its table.
const keptRevisions = 100

type verb string

const (
	read      verb = "read"
	staleRead verb = "stale read"
	edit      verb = "edit"
	replace   verb = "replace"
	swap      verb = "compare-and-set"
	rollback  verb = "rollback"
)

// A request treats the table as a register that holds one value.
type request struct {
	verb     verb
	id       string // of a write; also the value that it stores, unless it is a rollback
	revision uint64 // that a swap expects, or that a rollback restores
}

type outcome string

const (
	done     outcome = "done"
	repeated outcome = "repeated"
	conflict outcome = "conflict"
	notFound outcome = "not found"
	refused  outcome = "refused" // the agent promises that nothing has changed
	unsent   outcome = "not sent"
	unknown  outcome = "unknown"
	inferred outcome = "unknown, but done" // see resolve
)

// final reports whether the outcome tells what became of the request and of all others with its id.
func (o outcome) final() bool { return o != refused && o != unsent && o != unknown }

type answer struct {
	outcome  outcome
	revision uint64
	value    string // of a read
	changed  bool   // by a write
	ahead    bool   // a stale read from a pair, which may show writes that are committed later
	alone    string // the mark on a read: this director serves alone
	outdated bool   // another mark: the read may lack acknowledged writes
}

type operation struct {
	client     int
	node       string
	begin, end int64
	in         request
	out        answer
}

// A state is the immutable list of the writes that were carried out, newest first.
type state struct {
	id       string
	changed  bool
	revision uint64 // of the table after the write
	value    string
	former   *state
}

func (s *state) byID(id string) *state {
	for s != nil && s.id != id {
		s = s.former
	}
	return s
}

// at returns the state with that revision, or nil, and the number of newer revisions.
func (s *state) at(revision uint64) (_ *state, age int) {
	for ; s != nil && s.revision != revision; s = s.former {
		if s.changed {
			age++
		}
	}
	return s, age
}

// remember adds a write that changed nothing. Such writes are sorted by id, because the search would otherwise
// go through the rest of the history once for each of their orders.
func (s *state) remember(id string) *state {
	if s.changed || s.id < id {
		return &state{id: id, revision: s.revision, value: s.value, former: s}
	}
	newest := *s
	newest.former = s.former.remember(id)
	return &newest
}

func (s *state) equal(o *state) bool {
	for s != o && s != nil && o != nil && s.id == o.id && s.revision == o.revision {
		s, o = s.former, o.former
	}
	return s == o
}

// step reports whether a single copy of the table could give this answer, and returns its next state.
func (s *state) step(in request, out answer) (bool, *state) {
	switch in.verb {
	case read:
		return out.revision == s.revision && out.value == s.value, s
	case staleRead:
		old, _ := s.at(out.revision)
		return old != nil && old.value == out.value, s
	}
	if first := s.byID(in.id); first != nil {
		return out == answer{outcome: repeated, revision: first.revision, changed: first.changed}, s
	}
	if in.verb == swap && in.revision != s.revision {
		return out.outcome == conflict, s
	}
	next := &state{id: in.id, changed: out.changed, revision: out.revision, value: in.id, former: s}
	if in.verb == rollback {
		old, age := s.at(in.revision)
		if old == nil || age >= keptRevisions {
			return out.outcome == notFound, s
		}
		next.value = old.value
	}
	switch {
	case out.outcome != done && out.outcome != inferred:
		return false, s
	case next.value == s.value:
		return !out.changed && out.revision == s.revision, s.remember(in.id)
	}
	return out.changed && out.revision > s.revision, next // revisions are log indexes, so they have gaps
}

var model = porcupine.Model{
	Init:              func() any { return &state{} },
	Step:              func(s, in, out any) (bool, any) { return s.(*state).step(in.(request), out.(answer)) },
	Equal:             func(a, b any) bool { return a.(*state).equal(b.(*state)) },
	DescribeOperation: func(in, out any) string { return fmt.Sprintf("%v -> %v", in, out) },
	DescribeState:     func(s any) string { return fmt.Sprintf("%q at revision %d", s.(*state).value, s.(*state).revision) },
}

// unsettled returns the writes that were sent, and whose id has no final answer.
func unsettled(history []operation) (list []request) {
	skip := map[string]bool{"": true}
	for _, o := range history {
		skip[o.in.id] = skip[o.in.id] || o.out.outcome.final()
	}
	for _, o := range history {
		if !skip[o.in.id] && o.out.outcome != unsent {
			skip[o.in.id] = true
			list = append(list, o.in)
		}
	}
	return list
}

// resolve returns the operations that the model must explain. The history must have no unsettled writes.
//
// Each write that may or may not have happened would double the search, so a repetition of its id decides. If
// the cluster remembers a result that no client got first-hand, a request with an unknown outcome caused it,
// at any time up to the repetition's answer. All other requests without a final answer are left out. If one
// had an effect after all, nothing explains that effect, and the check fails.
func resolve(history []operation) []operation {
	list := slices.DeleteFunc(slices.Clone(history), func(o operation) bool { return !o.out.outcome.final() })
	explained, doubtful := map[string]bool{}, map[string]operation{}
	for _, o := range history {
		explained[o.in.id] = explained[o.in.id] || o.out.outcome == done
		if earliest, ok := doubtful[o.in.id]; o.out.outcome == unknown && (!ok || o.begin < earliest.begin) {
			doubtful[o.in.id] = o
		}
	}
	for _, o := range history {
		if cause, ok := doubtful[o.in.id]; ok && o.out.outcome == repeated && !explained[o.in.id] && cause.begin <= o.end {
			explained[o.in.id] = true
			cause.end, cause.out = o.end, o.out
			cause.out.outcome = inferred
			list = append(list, cause)
		}
	}
	return list
}

// inOrder returns the model with a shortcut for this history. Revisions only grow, so an order that skips one
// is bound to fail. Without the shortcut, the search finds that out only after trying each subset of the open writes.
func inOrder(history []operation) porcupine.Model {
	revisions := []uint64{0}
	for _, o := range history {
		if o.out.changed && o.out.outcome != repeated {
			revisions = append(revisions, o.out.revision)
		}
	}
	slices.Sort(revisions)
	rank := func(s any) int {
		i, _ := slices.BinarySearch(revisions, s.(*state).revision)
		return i
	}
	quick := model
	quick.Step = func(s, in, out any) (bool, any) {
		ok, next := model.Step(s, in, out)
		return ok && rank(next) <= rank(s)+1, next
	}
	return quick
}

// check judges a history. The result is Unknown if it has unsettled writes, or if the search takes too long.
func check(history []operation) (porcupine.CheckResult, porcupine.LinearizationInfo) {
	var list []porcupine.Operation
	resolved := resolve(history)
	inTime := readsAheadInTime(resolved)
	postponeReadsAhead(resolved)
	for _, o := range resolved {
		list = append(list, porcupine.Operation{ClientId: o.client, Input: o.in, Call: o.begin, Output: o.out, Return: o.end, Metadata: o.node})
	}
	result, info := porcupine.CheckOperationsVerbose(inOrder(resolved), list, 2*time.Minute)
	if len(unsettled(history)) > 0 {
		result = porcupine.Unknown
	}
	if !inTime {
		result = porcupine.Illegal
	}
	return result, info
}
