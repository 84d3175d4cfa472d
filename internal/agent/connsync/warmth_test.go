package connsync

import (
	"strings"
	"testing"
	"time"
)

func TestWarmth(t *testing.T) {
	reserve := func(id string) partner { return partner{id: id, name: id, linked: true} }
	serving := func(id string) partner { return partner{id: id, name: id, linked: true, serves: true} }
	cut := func(p partner) partner { p.linked = false; return p }
	type step struct {
		at       time.Duration // since the start
		partners []partner
		want     string // "warm", "compare ID", or a part of what it waits for
		result   string // of that comparison: "proven", "failed" or ""
	}
	for name, steps := range map[string][]step{
		"alone": {{0, nil, "warm", ""}},
		"one serving director knows all": {
			{0, []partner{reserve("a"), serving("b"), serving("c")}, "compare b", "proven"},
			{0, []partner{reserve("a"), serving("b"), serving("c")}, "warm", ""},
			{time.Hour, []partner{cut(serving("b"))}, "warm", ""},
		},
		"each reserve may have connections": {
			{0, []partner{reserve("a"), reserve("b")}, "compare a", "proven"},
			{0, []partner{reserve("a"), reserve("b")}, "compare b", "proven"},
			{0, []partner{reserve("a"), reserve("b")}, "warm", ""},
		},
		"no stream from a serving director": {
			{0, []partner{serving("a"), cut(serving("b"))}, "sync with b", ""},
			{time.Hour, []partner{serving("a"), cut(serving("b"))}, "sync with b", ""},
		},
		"a reserve without a working kernel": {
			{0, []partner{cut(reserve("a"))}, "sync with a", ""},
			{linkTime, []partner{cut(reserve("a"))}, "warm", ""},
		},
		"a comparison from before a broken link does not count": {
			{0, []partner{serving("a")}, "compare a", "proven"},
			{time.Second, []partner{cut(serving("a"))}, "sync with a", ""},
			{2 * time.Second, []partner{serving("a")}, "compare a", ""},
		},
		"comparisons fail": {
			{0, []partner{serving("a")}, "compare a", "failed"},
			{warmUp - 1, []partner{serving("a")}, "compare a", "failed"},
			{warmUp, []partner{serving("a")}, "warm", ""},
		},
		"no daemon brings translations": {
			{0, []partner{serving("a"), {id: "b", linked: true, owns: 2, untranslated: true}}, "compare a", "failed"},
			{time.Hour, []partner{serving("a"), {id: "b", linked: true, owns: 2, untranslated: true}}, "compare b", "failed"},
			{time.Hour, []partner{serving("a"), {id: "b", linked: true, owns: 2}}, "warm", ""},
		},
		"comparisons prove nothing": {
			{0, []partner{serving("a")}, "compare a", ""},
			{proofTime - 1, []partner{serving("a")}, "compare a", ""},
			{proofTime, []partner{serving("a")}, "warm", ""},
		},
	} {
		w := warmth{began: time.Minute}
		for i, s := range steps {
			next := w.step(w.began+s.at, s.partners)
			got := w.waits
			if w.eligible {
				got = "warm"
			} else if next != "" {
				got = "compare " + next
				w.note(next, s.result == "proven", s.result == "failed")
			}
			if !strings.Contains(got, s.want) {
				t.Errorf("%s, step %d: %q, want %q", name, i, got, s.want)
			}
		}
	}
}

func TestComparisonsRotate(t *testing.T) {
	partners := []partner{{id: "d", linked: true}, {id: "b"}, {id: "a", linked: true}, {id: "c", linked: true}}
	order, last := "", ""
	for range 4 {
		last = after(partners, last)
		order += last
	}
	if order != "acda" || after(partners[1:2], "a") != "" {
		t.Errorf("the order is %q, want acda, and no partner without a link", order)
	}
}
