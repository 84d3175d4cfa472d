package pair

import "testing"

func TestWhenTheRulesApply(t *testing.T) {
	wants := func(p Pairing) Pairing { p.Answers, p.OtherWants = true, true; return p }
	leaves := func(p Pairing) Pairing { p.Answers, p.OtherFollows = true, true; return p }
	knowsNone := func(p Pairing) Pairing { p.Answers = true; return p }
	for name, tc := range map[string]struct {
		Pairing
		want string
	}{
		"both want them":              {wants(Pairing{Wanted: true, Other: "b", Settled: true}), "b"},
		"the voters may still change": {wants(Pairing{Wanted: true, Other: "b"}), ""},
		"only this node":              {knowsNone(Pairing{Wanted: true, Other: "b", Settled: true}), ""},
		"only the other":              {wants(Pairing{Other: "b", Settled: true}), ""},
		"the other never answered":    {Pairing{Wanted: true, Other: "b", Settled: true}, ""},
		"the other is lost at once":   {Pairing{Wanted: true, Other: "b", OtherWants: true, Settled: true}, "b"},
		"a cold boot":                 {Pairing{Wanted: true, Recorded: "b", Other: "b"}, "b"},
		"a cold boot without the key": {Pairing{Recorded: "b", Other: "b"}, "b"},
		"the other has dropped it":    {leaves(Pairing{Wanted: true, Recorded: "b", Other: "b", Majority: true}), "b"},
		"this node has dropped it":    {wants(Pairing{Recorded: "b", Other: "b", Majority: true}), "b"},
		"both have, one is alone":     {leaves(Pairing{Recorded: "b", Other: "b"}), "b"},
		"both have":                   {leaves(Pairing{Recorded: "b", Other: "b", Majority: true}), ""},
		"the other is downgraded":     {knowsNone(Pairing{Wanted: true, Recorded: "b", Other: "b"}), ""},
		"three voters":                {Pairing{Wanted: true, Recorded: "b"}, ""},
		"recovered":                   {Pairing{Wanted: true, Recorded: "b", Sole: true}, "b"},
		"recovered, without the key":  {Pairing{Recorded: "b", Sole: true}, ""},
		"a first node joins":          {Pairing{Wanted: true, Sole: true, Joiner: "c"}, "c"},
		"a replacement joins":         {Pairing{Wanted: true, Recorded: "b", Sole: true, Joiner: "c"}, "c"},
		"replaced, not yet committed": {Pairing{Wanted: true, Recorded: "b", Other: "c", OtherWants: true}, "c"},
		"replaced":                    {wants(Pairing{Wanted: true, Recorded: "b", Other: "c", Settled: true}), "c"},
		"replaced, without the key":   {knowsNone(Pairing{Wanted: true, Recorded: "b", Other: "c", Settled: true}), ""},
	} {
		if got := tc.Peer(); got != tc.want {
			t.Errorf("%s: the peer is %q, want %q", name, got, tc.want)
		}
	}
}
