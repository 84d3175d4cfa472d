package loan

import "testing"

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
		"awaits an older peer's log": {runs(lent, 5), &Party{Older: true, Index: 9}, State{Lent: 3, Due: 9}},
		"ends behind a busy leader":  {runs(State{Lent: 3, Due: 9}, 9), runs(returned, 12), State{Ended: 3}},
	} {
		if got := tt.own.Next(tt.peer); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}
