package cluster

import "github.com/ipvs-ha/ipvs-ha/cluster/lease"

// Deprecated: Use the types with these names in package lease.
type (
	Rise = lease.Rise
	Fall = lease.Fall
)

// Deprecated: Use the constants with these names in package lease.
const (
	Succession = lease.Succession
	Handover   = lease.Handover
	Timers     = lease.Timers
	Resumption = lease.Resumption

	Given   = lease.Given
	Unheard = lease.Unheard
	Stalled = lease.Stalled
	Deposed = lease.Deposed
	Stopped = lease.Stopped

	MaxClass      = lease.MaxClass
	MaxPreference = lease.MaxPreference
)

// MaxCommand is the size limit of an agent's log entries, in bytes.
//
// Deprecated: Use fsm.MaxCommandSize. The limit of a node is Config.MaxCommand.
const MaxCommand = 256 << 10
