package primacy

import "time"

// A Word is what a member tells another, by the names of groups. An answer has only the groups of its question.
type Word map[string]Report

// A Report is what a member knows of one group's database.
type Report struct {
	Lineage Lineage `json:"lineage,omitempty"`
	Stance  Stance  `json:"stance,omitempty"`
	// FailsFor is how long ago the database may have ceased to be the primary, if Stance is Fails.
	FailsFor time.Duration `json:"fails_for,omitempty"`
}

// A Stance is the result of a director's primary checks, with what it makes of it. It is empty without a result.
type Stance string

// The stances. A check has only the first two.
const (
	Fails  Stance = "fails"
	Passes Stance = "passes"
	Waits  Stance = "waits" // the check passes, but the director waits for what the incumbent does
	Stale  Stance = "stale" // the check passes, but the director is deposed
)

// A Trust is an operator's word that this director has the true primary of a group's database.
type Trust struct {
	Group string `json:"group"`
	Ends  bool   `json:"ends,omitempty"` // the transfer has failed
}

// A Doubt says why a director must not serve, although its check passes.
type Doubt int

// The doubts.
const (
	None        Doubt = iota
	Unconfirmed       // too few members have said who served last
	Yields            // it served last, but another director has been promoted since
	Early             // the incumbent may be about to return
	Contested         // it has passed beside the incumbent
	Deposed           // only an operator, or a time as a replica, ends this
)

// A Verdict says whether a director may serve a database's groups if its check passes. Times are since boot.
type Verdict struct {
	Doubt Doubt
	Since time.Duration // when Doubt began
	// Until is when the answers that confirm the verdict are too old.
	Until time.Duration
	// Incumbent is the id of the director that has served last, or "".
	Incumbent string
}

// At returns the doubt at the time now. The zero Verdict is Unconfirmed. A director that serves needs no confirmation,
// because nobody else can have taken over.
func (v Verdict) At(now time.Duration, serves bool) Doubt {
	if v.Doubt == None && now >= v.Until && !serves {
		return Unconfirmed
	}
	return v.Doubt
}
