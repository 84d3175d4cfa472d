package fsm

import "github.com/ipvs-ha/ipvs-ha/ipvs"

// Table returns the operator's table, as users have written it. Users read and edit this
// table, and Revision counts its changes.
func (s State) Table() ipvs.Table { return s.table }

// Effective returns the table that the directors' kernels must hold: the operator's table,
// changed by the verdicts of health checks and by drains. It may change while Revision stays
// the same: compare its Table with ipvs.Table.Same.
func (s State) Effective() ipvs.Effective { return s.effective }

// withTable returns s with table as the operator's table, and makes the same edit to the
// effective table. The effective table is edited, never built from scratch: it must know
// its history and share the services that did not change, or ipvs.Unshared, with which each
// director finds the changes for its kernel, has to compare all services. c is the change.
func (s State) withTable(table ipvs.Table, c Command) State {
	if table.Same(s.table) {
		return s
	}
	before := s
	s.table, s.effective, s.revision = table, s.effective.WithTableSparing(table, c.Time, c.Spared), s.index+s.ahead
	return s.withSlots(before)
}
