package fsm

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Preview returns the state that c would lead to, whatever the level of the cluster and the limits in c. Only its tables
// and its local names are meaningful. The error is a *Rejection.
func (s State) Preview(c Command) (State, error) {
	c.V, c.Limit = Version, nil
	if r, ok := c.Request.(DrainServers); ok {
		r.Limit = ipvs.MaxStoredDrains
		c.Request = r
	}
	if err := c.check(); err != nil {
		return s, err
	}
	next, err := s.after(c, &Result{})
	if err != nil {
		return s, rejectFor(err)
	}
	return next, nil
}

// PreviewConfirmed is Preview after the confirmation of a change that awaits one.
func (s State) PreviewConfirmed(c Command) (State, error) { return s.confirmed().Preview(c) }

// Unchanged reports whether c is a valid request of an operator that would change nothing, and returns the answer to it.
func (s State) Unchanged(c Command) (Result, bool) {
	next, err := s.Preview(c)
	_, restores := c.Request.(restore) // it always makes a revision
	return Result{Revision: s.revision, Index: s.index + 1, Ahead: s.ahead},
		err == nil && kindOf(c.Request).remembered && !restores && next.table.Equal(s.table) && next.Unconfirmed() == s.Unconfirmed() &&
			slices.Equal(next.directors, s.directors) && len(next.tokens) == len(s.tokens) &&
			slices.Equal(next.effective.Drains().List(), s.effective.Drains().List()) &&
			slices.Equal(next.effective.Drains().Deleted(), s.effective.Drains().Deleted())
}
