package linearizability

import (
	"fmt"
	"slices"
	"testing"

	"github.com/anishathalye/porcupine"
)

func TestModel(t *testing.T) {
	const legal, illegal = porcupine.Ok, porcupine.Illegal
	type ops = []operation
	gets := func(in request, o outcome, revision uint64) operation {
		return operation{in: in, out: answer{outcome: o, revision: revision, changed: revision > 0}}
	}
	sees := func(v verb, value string, revision uint64) operation {
		return operation{in: request{verb: v}, out: answer{outcome: done, revision: revision, value: value}}
	}
	ahead := func(alone, value string, revision uint64) operation {
		o := sees(staleRead, value, revision)
		o.out.ahead, o.out.alone = true, alone
		return o
	}
	outdated := func(o operation) operation { o.out.outdated = true; return o }
	slow := func(o operation) operation { o.end = 1000; return o }
	a, b := request{verb: replace, id: "a"}, request{verb: edit, id: "b"}
	x, y, back := request{swap, "x", 1}, request{swap, "y", 1}, request{rollback, "r", 1}
	oldValue, newValue, written := sees(read, "a", 1), sees(read, "b", 5), gets(b, done, 5)
	writes := func(n uint64, o outcome) (list ops) {
		for i := range n {
			list = append(list, gets(request{verb: edit, id: fmt.Sprint(i)}, o, i+2))
		}
		return list
	}
	for _, tt := range []struct {
		name string
		want porcupine.CheckResult
		ops  ops // one after another, once a has made revision 1
	}{
		{"read during a write", legal, ops{slow(written), oldValue, newValue}},
		{"reads go backwards", illegal, ops{slow(written), newValue, oldValue}},
		{"lost write", illegal, ops{written, oldValue}},
		{"wrong value", illegal, ops{written, sees(read, "a", 5)}},
		{"revision used twice", illegal, ops{gets(b, done, 1)}},
		{"old stale read", legal, ops{written, sees(staleRead, "a", 1)}},
		{"stale read of the future", illegal, ops{sees(staleRead, "b", 5), written}},
		{"stale read of a wrong value", illegal, ops{written, sees(staleRead, "b", 1)}},
		{"marked read of a write that is committed later", legal, ops{gets(b, unknown, 0), ahead("d1", "b", 5), ahead("d2", "a", 1), oldValue, gets(b, repeated, 5)}},
		{"marked read of a write that is never committed", illegal, ops{gets(b, unknown, 0), ahead("d1", "b", 5), gets(b, done, 6)}},
		{"marked read of a refused write", illegal, ops{gets(b, refused, 0), ahead("d1", "b", 5), written}},
		{"marked read without an acknowledged write", illegal, ops{written, ahead("d1", "a", 1)}},
		{"outdated read without an acknowledged write", legal, ops{written, outdated(ahead("d1", "a", 1))}},
		{"outdated read of a wrong value", illegal, ops{written, outdated(ahead("d1", "b", 1))}},
		{"old stale read from a pair", legal, ops{written, ahead("", "a", 1)}},
		{"one swap wins", legal, ops{slow(gets(x, conflict, 0)), gets(y, done, 2)}},
		{"two swaps win", illegal, ops{slow(gets(x, done, 3)), gets(y, done, 2)}},
		{"needless conflict", illegal, ops{gets(x, conflict, 0)}},
		{"rollback", legal, ops{written, gets(back, done, 6), sees(read, "a", 6)}},
		{"rollback without effect", illegal, ops{written, gets(back, done, 6), sees(read, "b", 6)}},
		{"rollback to the same table", legal, ops{{in: back, out: answer{outcome: done, revision: 1}}}},
		{"new revision of the same table", illegal, ops{gets(back, done, 2)}},
		{"revision expires", legal, append(writes(keptRevisions, done), gets(back, notFound, 0))},
		{"revision expires early", illegal, append(writes(keptRevisions-1, done), gets(back, notFound, 0))},
		{"repetition", legal, ops{written, gets(a, repeated, 1), newValue}},
		{"repetition with another result", illegal, ops{written, gets(a, repeated, 5)}},
		{"forgotten id", illegal, ops{written, gets(a, done, 6)}},
		{"swap conflicts with itself", illegal, ops{gets(x, done, 2), gets(x, conflict, 0)}},
		{"refusal", legal, ops{gets(b, refused, 0), oldValue, written}},
		{"refused, but read", illegal, ops{gets(b, refused, 0), newValue, written}},
		{"refused, but remembered", illegal, ops{gets(b, refused, 0), gets(b, repeated, 5)}},
		{"unknown, never done", legal, ops{gets(b, unknown, 0), oldValue, written}},
		{"unknown, done late", legal, ops{gets(b, unknown, 0), oldValue, newValue, gets(b, unknown, 0), gets(b, repeated, 5)}},
		{"unknown, seen only as a conflict", legal, ops{gets(b, unknown, 0), gets(x, conflict, 0), gets(b, repeated, 5)}},
		{"unknown, done early", illegal, ops{newValue, gets(b, unknown, 0), gets(b, repeated, 5)}},
		{"unknown, done twice", illegal, ops{gets(b, unknown, 0), newValue, gets(b, done, 6)}},
		{"unknown, done and lost", illegal, ops{gets(b, unknown, 0), newValue, oldValue, gets(b, repeated, 5)}},
		{"many unknown, all lost", illegal, slices.Concat(writes(50, unknown), writes(50, repeated), ops{oldValue})},
		{"unknown, never repeated", porcupine.Unknown, ops{gets(b, unknown, 0)}},
	} {
		history := append(ops{gets(a, done, 1)}, tt.ops...)
		for i := range history {
			history[i].begin = int64(2 * i)
			history[i].end += int64(2*i + 1)
		}
		if got, _ := check(history); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestWritesWithoutChangeCommute(t *testing.T) {
	first := &state{id: "a", changed: true, revision: 1, value: "a", former: &state{}}
	after := func(ids ...string) *state {
		s := first
		for _, id := range ids {
			_, s = s.step(request{rollback, id, 1}, answer{outcome: done, revision: 1})
		}
		return s
	}
	if !after("x", "y", "z").equal(after("z", "x", "y")) {
		t.Error("their order matters")
	}
	if s := after("z", "x"); s.byID("x") == nil || s.byID("z") == nil || s.equal(after("z", "y")) {
		t.Error("an id is forgotten")
	}
}
