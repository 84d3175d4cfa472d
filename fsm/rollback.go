package fsm

import (
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// MaxConfirm is the longest time that a change can await confirmation.
const MaxConfirm ipvs.Seconds = 24 * 3600

// Rollback is a Request that restores the table of a revision in the history. It also ends the wait
// for a confirmation. Command.Only keeps a part of the current table.
type Rollback struct {
	To uint64 `json:"to"`
	// Unconfirmed refuses the rollback if the newest change is not awaiting confirmation. The
	// agents set it when a change times out, because the confirmation may come first.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
}

// CheckRollback returns an error if the rollback to a revision would delete all services, and there are more
// than allowed. A nil allowed is 0.
func (s State) CheckRollback(to uint64, allowed *int) error {
	at := slices.IndexFunc(s.history, func(h *Revision) bool { return h.Number == to })
	if at < 0 || s.history[at].Table.Len() > 0 || s.table.Len() == 0 || allowed != nil && *allowed >= s.table.Len() {
		return nil
	}
	return reject(TooManyLost, fmt.Errorf("the table of revision %d has no services, so the rollback would delete all %d, and nothing was changed; if that is intended, add --allow-deletes %d (API: allow_deletes=%d)",
		to, s.table.Len(), s.table.Len(), s.table.Len()))
}

func (r Rollback) check(Command) error { return nil }

func (r Rollback) level() int { return levelHistory }

func (r Rollback) apply(s State, c Command, _ *Result) (State, error) {
	if r.Unconfirmed && s.Unconfirmed() == nil {
		return s, reject(Conflict, fmt.Errorf("revision %d does not wait for a confirmation", s.revision))
	}
	at := slices.IndexFunc(s.history, func(h *Revision) bool { return h.Number == r.To })
	if at < 0 {
		return s, reject(NotFound, fmt.Errorf("revision %d is not in the history: see ipvs-ha history", r.To))
	}
	if newest := s.Unconfirmed(); newest != nil { // it must be undone as a whole
		if err := c.Only.Check(s.history[len(s.history)-2].Table, newest.Table); err != nil {
			return s, err
		}
	}
	table, err := c.Only.Restore(s.table, s.history[at].Table)
	if err != nil {
		return s, err
	}
	return s.confirmed().withTable(table, c), nil
}

// Confirm is a Request that keeps the change with that revision, which is awaiting confirmation. Confirming the
// newest revision again changes nothing.
type Confirm uint64

func (r Confirm) check(Command) error { return nil }

func (r Confirm) level() int { return levelHistory }

func (r Confirm) apply(s State, _ Command, _ *Result) (State, error) {
	if uint64(r) != s.revision {
		return s, reject(Conflict, fmt.Errorf("revision %d cannot be confirmed: the table has revision %d", r, s.revision))
	}
	return s.confirmed(), nil
}

// confirmed returns s without a change that is awaiting confirmation.
func (s State) confirmed() State {
	if newest := s.Unconfirmed(); newest != nil {
		kept := *newest
		kept.Confirm = 0
		s.history = slices.Concat(s.history[:len(s.history)-1], []*Revision{&kept})
	}
	return s
}
