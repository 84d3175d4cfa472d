package lease

import "github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"

// A rule is a part of stretching that tests switch off, to show that the simulation notices. Package leasing has more.
type rule = leasing.Rule

const (
	// Without one of these, two nodes serve at once.
	voidGrants   rule = "a leader counts no grant that a probe has withdrawn"
	orderProbes  rule = "a probe withdraws no later request"
	keepEarlier  rule = "a probe withdraws no request of another term"
	durableTerm  rule = "a long promise needs its term on disk"
	sameTerm     rule = "a Binding holds only in its term"
	awaitTheShut rule = "a running lease is released, not withdrawn"

	// Without one of these, nobody serves for too long, or the VIPs move without need.
	outlive        rule = "the lease outlives raft's leadership"
	missedElection rule = "it outlives a leadership that was too short to be seen"
	campaign       rule = "voters renew it while its holder stands for election"
	releaseLong    rule = "a deposed leader releases a long lease"
	releaseAgain   rule = "a release that has failed is repeated"
	stayFollower   rule = "raft's timers do not run out during a long promise"
	recallBinding  rule = "a restarted voter grants its leader without the long wait"
)

func (p *promise) applies(r rule) bool { return p.without.Keeps(r) }
