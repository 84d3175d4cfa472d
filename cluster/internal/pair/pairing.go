package pair

import "cmp"

// A Pairing is what decides whether the rules apply to a director.
//
// One half may follow the rules before the other does: that one then serves only with a majority lease, which the
// first does not grant during its permit. So the only voter begins before it promotes a second one, whose failure
// would otherwise stop it.
type Pairing struct {
	Wanted   bool
	Recorded string // id of the peer so far; "": none
	Sole     bool   // this node is the only voter
	Joiner   string // id of a director without a vote that wants the rules; "": none
	Other    string // id of the other one of two voters; "": there are more or fewer
	// OtherWants and OtherFollows are what that voter last said of the rules. Answers means that it has just said so.
	OtherWants, OtherFollows, Answers bool
	Settled                           bool // the two voters are directors, and no other set of voters can elect a leader
	Majority                          bool // one of them has a majority lease
}

// Peer returns the id of the node with which the rules apply, or "".
func (p Pairing) Peer() string {
	switch {
	case p.Sole && p.Wanted:
		return cmp.Or(p.Joiner, p.Recorded) // the former peer may boot, and must hear this node
	case p.Other == "":
		return ""
	case p.Other != p.Recorded:
		// With another peer on record it has just been the only voter, so each set of voters needs it.
		if p.Wanted && p.OtherWants && (p.Settled || p.Recorded != "") {
			return p.Other
		}
		return ""
	case !p.Answers || p.OtherWants:
	case !p.OtherFollows: // it has ended the rules, or its release has none
		return ""
	case !p.Wanted && p.Majority: // otherwise a lone director would have to stop
		return ""
	}
	return p.Recorded
}

// MayPromote reports whether a director that wants the rules may get a vote now.
func (p Pairing) MayPromote(id string) bool { return !p.Sole || !p.Wanted || p.Recorded == id }
