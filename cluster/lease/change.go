package lease

import (
	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// Two majorities have a voter in common across one change to the voter set, but not across
// two. So the voters may be changed only while every current lease is backed by
// grants from current voters.

// BeginChange announces a change to the voter set. The change may be made once Settled reports
// true. Until EndChange, half of a pair does not extend its lease alone.
func (m *Machine) BeginChange() { m.changing = true }

// Settled reports whether the voters may be changed: no current lease, of this
// node or of a former leader, depends on the voters of an older configuration.
func (m *Machine) Settled() bool {
	term, leads := m.cfg.Raft.Leads()
	now := m.cfg.Now()
	switch {
	case !leads || m.term != term:
		return false
	case m.until == 0:
		return now >= m.since+timing.MaxLease // no former leader has a longer lease
	}
	voters := m.cfg.Raft.Voters()
	if len(voters) == 1 && now < m.started+SoleLease { // an earlier run may have had a sole lease
		return false
	}
	return now >= m.until+timing.FenceLateness || m.voters.backedUntil(voters)+leasing.Step >= m.until
}

// EndChange must be called when raft has finished the change: it is committed, it has not begun, or
// this node no longer leads. Raft.Pair reports a change that is in the log and not committed.
func (m *Machine) EndChange() { m.changing = false }
