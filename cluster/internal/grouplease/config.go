package grouplease

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// Raft is the part of lease.Raft that a Machine reads.
type Raft interface {
	Voters() []lease.Voter
	Sole() bool
	LastTerm() uint64
	LastIndex() uint64
}

// Node carries out the actions of a Machine. The methods must not block, and must not call the machine.
type Node interface {
	// Ask sends a to a node's Machine.HandleAsk. It may be lost, late or doubled.
	Ask(to string, a Ask)
	// Answer sends a to a director's Machine.HandleAnswer, in the same way.
	Answer(to string, a Answer)
	// Detour sends t to a node's Machine.HandleDetour, in the same way.
	Detour(to string, t Detour)
	// Store writes the next run's Config.Note to disk, and calls Machine.Stored if that succeeds.
	Store(Note)

	// Hold reports that this node is guaranteed to hold the slot's only lease until that time since boot; 0: it has none.
	Hold(id slot.ID, until time.Duration)
	// Prepare prepares this node, which the owner has named as its heir. It calls Machine.Prepared once it is ready.
	// After limit the machine proceeds without that.
	Prepare(id slot.ID, limit time.Duration)
	// Leave prepares the heir to take over from this node, which is still serving. It calls Machine.Left when that is
	// done. At the time until, the machine proceeds without that.
	Leave(id slot.ID, heir string, until time.Duration)
	// Release makes sure that the slot's fence is shut, and calls Machine.Released. heir is "" if nobody is waiting. It
	// follows Hold(0). A restarted node also calls it once for each group, for the fence of its last process.
	Release(id slot.ID, heir string)
	// Tenure reports how this node got the slot's lease, and later how the lease ended. Term is 0.
	Tenure(id slot.ID, t lease.Tenure)
	// Name returns the name of the node with that id, or the id.
	Name(id string) string

	// Permits returns the slots that this half of a pair may serve without a majority.
	Permits() slot.Set
	// Gate is like lease.Config.Gate, for one slot. grant may be followed by a call of Machine.Bound.
	Gate(id slot.ID, usual time.Duration, grant func() bool) (allowed bool)
}

// Config is the configuration of a Machine. The fields without a comment are those of lease.Config.
type Config struct {
	ID        string
	Run       uint64 // random, for each process
	Timing    timing.Profile
	Witness   bool
	NotBefore time.Duration
	// Choose returns the one of heirs to which this node may hand a slot now, or "" to keep it. The best heir is first. The
	// machine asks again in each step. Choose must not block, and must not call the machine. Nil: always the best.
	Choose func(id slot.ID, heirs []string) string
	// DisplacedUntil: the data directory may be a copy. Until then this process says nothing about the fences of earlier
	// ones, which may be on another host.
	DisplacedUntil time.Duration
	Note           Note // the last one that an earlier run has stored
	Now            func() time.Duration
	Raft           Raft
	Node           Node
	Longest        func() time.Duration
	Without        leasing.Rule // set by tests only
}

// A Group is what a director knows about one group with one owner.
type Group struct {
	Slot   slot.ID // not slot.Default
	Name   string
	Usable bool // there is something to serve; otherwise this node neither asks for the lease nor keeps it
	// Fitness is this node's for the group. In lease.WitnessClass it takes no lease, and hands over one that it has.
	Fitness lease.Fitness
	// Rank is this node's place among the directors that the group prefers, the highest first. It outranks
	// Fitness.Preference.
	Rank int
}

// A Status is a Machine's view of one slot.
type Status struct {
	Phase   lease.Phase   // Idle, Preparing, Requesting, Held, Leaving or Releasing
	Until   time.Duration // the end of this node's lease; 0: none
	Owner   string        // id of the node that serves, or is about to; "": none is known
	Heir    string        // id of the director that this node has named; "": none
	Stretch lease.Stretch // of this node's lease
}
