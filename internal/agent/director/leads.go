package director

import "github.com/ipvs-ha/ipvs-ha/cluster"

// localState is what a director knows about itself when it decides its role.
type localState struct {
	// barred means that a check with primary: true fails, as on a database's replica.
	barred bool
	// eligible means that no fault keeps this director from serving. Optional checks do not count.
	eligible bool
	// caughtUp means that the converge loop has had a table since the agent's start.
	caughtUp bool
	// hasLease means that this director has been given the lease of the group default, and has not released it.
	hasLease bool
	// kernelActive means that the converge loop was last told to run the sync daemons of the active role.
	kernelActive bool
	// ownsVIPs means that the last decision let this director own the VIPs of the group default.
	ownsVIPs bool
}

// leads reports whether a director acts as the leader: it then runs the master sync daemon, and owns the VIPs
// while it has the lease. That is normally raft's leader, but not during a handover or without a quorum.
func leads(state cluster.State, self localState) bool {
	keepsLease := state.Holds || state.Outlives
	awaitsSuccessor := state.Passes
	switch {
	case self.barred:
		return false
	case state.IsLeader:
		return electedLeads(state.Pair, self)
	case keepsLease:
		// A former leader serves without a quorum, or stands again. No other node can commit anything then.
		return self.ownsVIPs || self.hasLease
	case awaitsSuccessor:
		// In a planned move, the former leader serves until the new one is ready.
		return self.ownsVIPs
	default:
		return false
	}
}

// electedLeads is leads for raft's leader, which may be about to hand its leadership over.
func electedLeads(pair cluster.PairState, self localState) bool {
	yieldedToPeer := pair.PeerAlone && pair.PeerOutdated
	switch {
	case self.hasLease:
		return true
	case yieldedToPeer:
		// The peer serves, but cannot be elected because it has lent its vote.
		return false
	case self.kernelActive:
		// The sync daemons need not change twice while the lease is on its way.
		return true
	case pair.PeerAlone:
		// The peer serves, and will get the leadership.
		return false
	case !self.caughtUp:
		// No director is eligible before its first table, so that says nothing yet.
		return true
	default:
		// An unfit leader may hand over at once instead of requesting the lease.
		return self.eligible
	}
}
