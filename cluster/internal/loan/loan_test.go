package loan

import (
	"testing"
	"time"
)

func TestNext(t *testing.T) {
	runs := func(s State, index uint64) *Party { return &Party{State: s, Wants: true, Index: index} }
	stops := func(s State, follows bool) *Party {
		return &Party{State: s, Wants: true, Leaves: true, Offers: true, Follows: follows}
	}
	none, lent, held, returned := State{}, State{Lent: 3}, State{Held: 3}, State{Returned: 3}
	for name, tt := range map[string]struct {
		own, peer *Party
		want      State
	}{
		"lends the next number":      {stops(none, true), runs(returned, 5), State{Lent: 4}},
		"lends only to its leader":   {stops(none, false), runs(none, 5), none},
		"lends nothing to a lender":  {stops(none, true), runs(lent, 5), returned},
		"the peer lacks the key":     {stops(none, true), &Party{}, none},
		"both stop":                  {stops(none, true), stops(none, false), none},
		"takes":                      {runs(none, 5), stops(lent, true), held},
		"takes only from a follower": {runs(none, 5), stops(lent, false), none},
		"takes once":                 {runs(returned, 5), stops(lent, true), returned},
		"takes nothing that is due":  {runs(none, 5), stops(State{Lent: 3, Due: 4}, true), returned},
		"takes nothing as a lender":  {runs(State{Lent: 1}, 5), stops(lent, true), State{Lent: 1, Returned: 3}},
		"holds without an answer":    {runs(held, 5), nil, held},
		"returns to a running peer":  {runs(held, 9), runs(lent, 5), returned},
		"returns without the key":    {&Party{State: held}, nil, returned},
		"awaits the return":          {runs(lent, 5), runs(held, 5), lent},
		"awaits the log":             {runs(lent, 5), runs(returned, 9), State{Lent: 3, Due: 9}},
		"awaits an older peer's log": {runs(lent, 5), &Party{Unpaired: true, Index: 9}, State{Lent: 3, Due: 9}},
		"ends behind a busy leader":  {runs(State{Lent: 3, Due: 9}, 9), runs(returned, 12), State{Ended: 3}},
	} {
		if got := tt.own.Next(tt.peer); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}

// A director whose disk takes no step must not make its readers wait for a leader.
func TestOnlyStoredStepsAreProgress(t *testing.T) {
	now := time.Unix(0, 0)
	w, holder := NewWatch(now), Party{State: State{Held: 3}, Wants: true}
	for range 20 {
		now = now.Add(200 * time.Millisecond)
		w.Step(now, Round{Own: holder, Peer: &Party{State: State{Lent: 3}, Wants: true}, Votes: true, Heard: true})
	}
	if v := w.View(holder); v.Settles.After(now) || v.StandsIn || !v.Talks {
		t.Errorf("after 4 s without a step: %+v", v)
	}
	if w.Stored(now); !w.View(holder).Settles.After(now) {
		t.Error("a stored step is no progress")
	}
}

func TestLags(t *testing.T) {
	now := time.Unix(0, 0)
	w := NewWatch(now)
	for i, tt := range []struct {
		own, peers uint64
		heard      bool
		want       bool
	}{
		{5, 0, true, true},   // 0.4.0 tells no index
		{5, 9, true, true},   // short
		{9, 10, true, false}, // it has what the peer had
		{9, 12, true, false}, // an entry may be on its way
		{9, 12, true, true},  // but not for long
		{12, 12, true, false},
		{12, 12, false, true}, // a silent peer may accept changes again
	} {
		now = now.Add(600 * time.Millisecond)
		lender := Party{State: State{Lent: 3}, Index: tt.own}
		if w.Step(now, Round{Own: lender, Votes: true, Heard: tt.heard, Index: tt.peers}); w.View(lender).Lags != tt.want {
			t.Errorf("round %d: %+v", i, w.View(lender))
		}
	}
}
