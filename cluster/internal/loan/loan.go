// Package loan decides when half of a pair may commit changes without the other. It does no I/O and reads no clock.
//
// A director that stops cleanly lends its raft vote to the leader. The holder then agrees to its own elections and entries
// in the lender's name. A loan grants no lease, so it has no part in who serves.
//
//  1. A director stores its State in node.json before it tells or uses it.
//  2. A stopping director lends its vote to a peer that has changes_alone and is not stopping. Each loan has a higher number.
//  3. A lender asks for no votes, so its log cannot get an entry that the holder lacks.
//  4. A director takes a loan only from a lender that still follows it, and not while it is a lender itself.
//  5. It returns the vote when the lender runs again, and a loan that it does not want. It never takes that number again.
//     A downgrade forgets the number, so it takes no loan that has a Due either.
//  6. A lender remains one until its vote is returned, and its log is as long as the peer's was after that.
//  7. A holder does not use the vote while it has heard the lender's beacons for 3 s, nor without changes_alone,
//     nor on what may be a copy.
//  8. A lender ranks lower, unless its peer's beacons show that their logs are equally long.
//  9. A director whose disk was set back becomes a lender, unless it held a loan then, or its peer has one open.
//
// Every quorum thus contains the holder, and a director that is no lender has every committed entry. A [Watch] takes the
// steps, and its [View] is all that the rest of the director needs.
package loan

import "cmp"

// State is what a director stores. The numbers are those of loans; 0: none.
type State struct {
	Lent     uint64 `json:"lent,omitempty"`     // its own; its log may lack committed entries
	Due      uint64 `json:"due,omitempty"`      // the log index that ends Lent; 0: not known yet
	Ended    uint64 `json:"ended,omitempty"`    // its own newest one that was returned
	Held     uint64 `json:"held,omitempty"`     // the peer's
	Returned uint64 `json:"returned,omitempty"` // the peer's newest one that is over
}

// Open reports whether the two logs may differ in committed entries.
func (s State) Open() bool { return s.Lent != 0 || s.Held != 0 }

// A Party is what a director tells its peer. It reads State first, and raft's state after that.
type Party struct {
	State
	Wants    bool   `json:"wants,omitempty"`   // its configuration allows loans
	Leaves   bool   `json:"leaves,omitempty"`  // it has begun to stop
	Offers   bool   `json:"offers,omitempty"`  // it has handed over, and needs no more entries
	Follows  bool   `json:"follows,omitempty"` // the peer is its leader
	Index    uint64 `json:"index"`             // of the last entry in its log
	Unpaired bool   `json:"-"`                 // it follows no rules of a pair, and so knows no loans; only Index is set

	without rule // set by tests only
}

// A rule is a part of the protocol that tests switch off, to show that they notice.
type rule uint8

const (
	newNumber    rule = iota + 1 // rule 2
	fromFollower                 // rule 4
	notAsLender                  // rule 4
	takeOnce                     // rule 5
	notWhenDue                   // rule 5
	giveBack                     // rule 5
	awaitReturn                  // rule 6
	awaitLog                     // rule 6
	pause                        // rule 7
	compareLogs                  // rule 8
)

// Takes reports whether the director would take a loan.
func (p Party) Takes() bool { return p.Wants && !p.Leaves && (p.Lent == 0 || p.without == notAsLender) }

// Restored reports whether the director holds a loan that it has once returned, so its disk must be an older copy. It
// must then stop: the entries that it has committed since could overwrite the peer's.
func (p Party) Restored(peer *Party) bool { return p.Held != 0 && peer != nil && peer.Ended >= p.Held }

// SetBack returns the State of a director whose disk is an older copy, with a log that is a prefix of its peer's. It
// returns false if the director must not run: it may have forgotten entries that only it had.
func (s State) SetBack(peer State) (State, bool) {
	if s.Held != 0 || peer.Open() {
		return s, false
	}
	return State{Lent: max(peer.Returned, s.Ended) + 1, Ended: s.Ended, Returned: max(s.Returned, peer.Ended)}, true
}

// Next returns the director's next State. peer is nil if it does not answer.
func (p Party) Next(peer *Party) State {
	back := peer != nil && (!peer.Offers || peer.Lent != p.Held) && p.without != giveBack
	if p.Held != 0 && (!p.Wants || back) {
		p.Held, p.Returned = 0, p.Held
	}
	if peer != nil {
		p.borrow(peer)
		p.lend(peer)
	}
	return p.State
}

func (p *Party) borrow(peer *Party) {
	switch {
	case p.Held != 0 || peer.Lent == 0 || peer.Lent <= p.Returned && p.without != takeOnce:
	case !peer.Offers || !p.Takes() || peer.Due != 0 && p.without != notWhenDue:
		p.Returned = peer.Lent
	case peer.Follows || p.without == fromFollower:
		p.Held = peer.Lent
	}
}

func (p *Party) lend(peer *Party) {
	switch {
	case peer.Returned < p.Lent && !peer.Unpaired && p.without != awaitReturn:
	case p.Offers && p.Wants && p.Follows && peer.Takes():
		if p.Lent, p.Due = max(peer.Returned, p.Ended)+1, 0; p.without == newNumber {
			p.Lent = 1
		}
	case p.Lent != 0:
		// A fixed index, because a busy leader's log is always a little longer.
		if p.Due = cmp.Or(p.Due, peer.Index); p.Index >= p.Due || p.without == awaitLog {
			p.Lent, p.Due, p.Ended = 0, 0, max(p.Ended, peer.Returned)
		}
	}
}
