package fsm

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// State is the value that the cluster agrees on. It is immutable, safe for concurrent use
// and cheap to copy. The zero value is the state before the first command.
type State struct {
	table     ipvs.Table     // the operator's
	effective ipvs.Effective // for the kernels; see withTable
	revision  uint64
	index     uint64
	ahead     uint64            // see Revision
	level     int               // see MaxLevel
	term      uint64            // of the newest Report
	directors []Director        // by name; without those at their defaults
	orders    map[string]uint64 // see DrainOrder
	answers   []answer          // to the last maxAnswers remembered commands, oldest first; see remember
	stages    []stage           // the most recently used is the last; see makeRoom
	history   []*Revision
	tokens    []Token   // by name
	slots     *slot.Map // see withSlots
	names     ipvs.LocalNames
}

// Revision returns the log index of the last command that changed the operator's table, or
// 0 before the first. Other commands keep the revision. After the restore of a backup with a higher
// revision, all revisions are ahead of their indexes by the same amount.
func (s State) Revision() uint64 { return s.revision }

// Index returns the log index of the last command that was applied. Raft's own entries
// have indexes too, so the index of an up-to-date replica may be below the cluster's commit
// index.
func (s State) Index() uint64 { return s.index }

// Hash returns a SHA-256 of the whole state. Replicas with the same Index have the same
// Hash. It costs about as much as a snapshot.
func (s State) Hash() [sha256.Size]byte {
	h := sha256.New()
	if err := s.encode(h); err != nil {
		panic(fmt.Sprintf("fsm: encode the state: %v", err)) // writing to a hash never fails
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// Check reports why c would be rejected in this state, as a *Rejection, so that bad input
// never reaches the log. The state may change before c is committed. Check accepts a
// repeated command, since the state machine answers it from memory. An error that matches
// ErrLevel means that nothing else is wrong.
func (s State) Check(c Command) error {
	if c.V == 0 {
		c.V = Version
	}
	if err := c.check(); err != nil {
		return err
	}

	if _, err := s.after(c, &Result{}); err != nil && !s.Answered(c.ID) {
		return rejectFor(err)
	}
	return s.checkLevel(c.Level())
}

// after returns the state after c, which has passed Command.check. The returned state replaces
// s even if there is an error.
func (s State) after(c Command, result *Result) (State, error) {
	if k := kindOf(c.Request); !k.staged {
		if k.edits && s.Unconfirmed() != nil { // a change on top of it would be lost with it
			return s, reject(Unconfirmed, fmt.Errorf("revision %d waits for its confirmation, so nothing was changed; first run ipvs-ha confirm or ipvs-ha rollback", s.revision))
		}
		if c.IfRevision != nil && *c.IfRevision != s.revision {
			return s, reject(Conflict, fmt.Errorf("the table has revision %d, not %d: read the table again and repeat the edit", s.revision, *c.IfRevision))
		}
	}
	next, err := c.Request.apply(s, c, result)
	if err := next.checkWaiting(s, c.Request); err != nil {
		return s, err
	}
	if !kindOf(c.Request).staged && !next.table.Same(s.table) { // a staged request calls after itself
		if next.names = s.namesAfter(c, next.table); len(next.names) > max(maxLocalNames, len(s.names)) {
			return s, fmt.Errorf("teams would share %d names, the limit is %d: choose names that no other team has", len(next.names), maxLocalNames)
		}
		var full error
		if next, full = next.withNamesDrained(s.table, c); full != nil {
			return s, full
		}
	}
	return next, err
}

// apply returns the state after the log entry data at index, and the answer. known holds
// s.answers by id.
func (s State) apply(index uint64, data []byte, known map[string]answer) (State, Result) {
	s.index = index
	s = s.expire(index)
	result := Result{Revision: s.revision, Index: index, Ahead: s.ahead}
	c, sum, err := decode(data)
	if err == nil {
		err = s.checkLevel(c.Level())
	}
	if err != nil {
		errors.As(err, &result.Rejected)
		return s, result
	}
	remembered := kindOf(c.Request).remembered
	if first, ok := known[c.ID]; ok && remembered {
		if first.sum != sum {
			result.Rejected = reject(IDReused, fmt.Errorf("the write id %q was used at index %d for a different write: use a new id for each write", c.ID, first.result.Index))
			return s, result
		}
		first.result.Repeated = true
		return s, first.result
	}
	next, err := s.after(c, &result)
	if err != nil {
		rejection := rejectFor(err)
		result.Rejected = &Rejection{Code: rejection.Code, Message: rejection.Message} // the cause may be large
	}
	if !remembered || errors.Is(err, ErrNotStaged) {
		return next, result
	}
	result.Revision, result.Ahead = next.revision, next.ahead
	next.answers = remember(next.answers, answer{id: c.ID, sum: sum, result: result})
	if next.revision != s.revision {
		difference := s.table.Difference(next.table)
		result.Difference = &difference // not remembered: maxAnswers of them would take a lot of memory
		next = next.record(s, c, difference)
	}
	return next, result
}
