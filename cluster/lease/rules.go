package lease

// A rule is a part of stretching that tests switch off, to show that the simulation notices.
type rule uint8

const (
	// Without one of these, two nodes serve at once.
	voidGrants   rule = iota + 1 // a leader counts no grant that a probe has withdrawn
	orderProbes                  // a probe withdraws no later request
	keepEarlier                  // a probe withdraws no request of another term
	durableTerm                  // a long promise needs its term on disk
	sameTerm                     // a Binding holds only in its term
	awaitTheShut                 // a running lease is released, not withdrawn

	// Without one of these, nobody serves for too long, or the VIPs move without need.
	stretchEarly   // a missing answer stretches the lease before it lapses
	remember       // the lease stays long after serious trouble
	afterFailover  // a successor begins with a long lease
	inherit        // so does the target of a transfer under strain
	taper          // the lease's end advances while it shrinks
	withdraw       // a leader without answers takes its requests back
	adaptPatience  // it waits longer for answers that are slow
	outlive        // the lease outlives raft's leadership
	missedElection // also one that was too short to be seen
	campaign       // voters renew it while its holder stands for election
	releaseLong    // a deposed leader releases a long lease
	excuseStall    // a voter that was stalled does not stand at once
	stayFollower   // raft's timers do not run out during a long promise
	recallBinding  // a restarted voter grants its leader without the long wait
)

func (p *promise) applies(r rule) bool { return p.without != r }
