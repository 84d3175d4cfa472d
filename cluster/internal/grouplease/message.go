package grouplease

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// An Ask goes from each voting director to each voter, as often as a lease request and whenever it changes. Its slices
// are shared, and must not be modified.
type Ask struct {
	Run    uint64        // identifies the sender's process
	Sent   time.Duration // by the sender's clock; no two asks of a run have the same
	Length time.Duration // of the promises that it asks for; at most timing.MaxLease
	Usual  time.Duration // the sender's Timing.Lease; at most Length
	Voters uint64        // a hash of the voters that the sender knows
	Echo   uint64        // the receiver's newest Answer.Token

	Wants slot.Set // the sender asks for these leases, or its fence may still be open for them
	Holds slot.Set // those of Wants that it serves, or has served a moment ago
	Shut  slot.Set // no earlier process of the sender has left a fence open for these

	Words []Word // one for each of the sender's groups that has something to serve
	Moves []Move // no slot is in two of them
}

// A Word is what a director says about itself and one group.
type Word struct {
	Slot slot.ID
	// Fitness is damped. It has no Reasons, Settle or Fresh. Of Failed, only Class, Weights and Recent count.
	Fitness lease.Fitness
	Rank    int  // see Group
	Able    bool // it could take the lease now: it is not barred, and a majority answers it
	// Untried means that the director has just started, and knows of no owner yet. Fitness is then not damped, and
	// counts only for choosing the first owner.
	Untried bool
	// Unanswered means that the director has a pair's permit, and that no majority answers it. A promise
	// would be of no use to it, and would end the claim of a peer that must replace a deaf owner.
	Unanswered bool
}

// A Move names the director that shall take over some of the sender's groups. One without an heir is a plea (see
// lease.Fitness.Dead).
type Move struct {
	Slots slot.Set
	Heir  string // id
	Why   string // for the heir's Tenure; it may be cut short on the way
}

// A Detour is an Ask on its way through a third voter.
type Detour struct {
	From, To string // ids
	Ask      Ask
}

// An Answer says what a voter has promised for an Ask. An Ask may have several.
type Answer struct {
	Run    uint64        // of the Ask
	Sent   time.Duration // of the Ask
	Length time.Duration // of the promises; at most that of the Ask
	// Token changes when the voter restarts, or hears another process of the director. An Ask that repeats it is
	// therefore newer than all that the voter has promised before.
	Token   uint64
	Granted slot.Set
	Busy    slot.Set // promised to another director, which serves them
	// Settled is the newest entry of the voter's log, if all that it has promised under other voters has ended. Otherwise it
	// is zero.
	Settled Entry
}

// An Entry is a place in raft's log.
type Entry struct{ Term, Index uint64 }

// A Note limits what a restarted voter must assume about its earlier promises: those that were longer than Lease went
// to these directors. The zero Note limits nothing.
type Note struct {
	Lease     time.Duration `json:"lease"`
	Directors []string      `json:"directors"` // ids, sorted
	// Run and Voters are those of the asks that this node sends, for LastAsk. 0: it sends none.
	Run    uint64 `json:"run,omitempty"`
	Voters uint64 `json:"voters,omitempty"`
}

// LastAsk returns an ask that ends the promises to the process that has stored n, and to no other. That process must
// have ended, and all its fences must be shut. now is read from its clock. The ask has no length, so it gets no answer,
// and the next process is heard at once.
func (n Note) LastAsk(now time.Duration) Ask {
	a := Ask{Run: n.Run, Sent: now, Voters: n.Voters}
	for id := slot.ID(1); id < slot.Count; id++ { // a group without a word would count as deleted, not as failed
		a.Words = append(a.Words, Word{Slot: id, Fitness: lease.Fitness{Class: lease.MaxClass}})
	}
	return a
}
