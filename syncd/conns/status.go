package conns

import "time"

// Status is what a [Follower] knows about the connections of the active director.
type Status struct {
	Active   string        // id of the active director; "" = this director follows none
	Began    time.Duration // boot time at which the last complete round began; 0 = none yet
	Proven   time.Duration // like Began, for the last round that left this kernel with every connection; 0 = none yet
	Told     int           // connections that the active director has listed in the last complete round; see [Write]
	Own      int           // connections of this kernel in the last complete round
	Guessed  int           // of Told, those whose service or forwarding method one of the two readers does not know
	Unlike   int           // of Told, those that this kernel does not hold with their original's service, forwarding method or server
	Outdated int           // of Unlike, the templates that still name a server which their client has left
	Took     time.Duration // duration of the last round
	Pause    time.Duration // between the last round and the next, unless a sign of a loss shortens it
	Longest  time.Duration // the longest that Pause could have been since the last but one round with this target
	Counts   Counts        // totals for all rounds since the agent started
	Failure  error         // why the last round failed; nil = it did not
}

// Counts says how many entries a Follower has given to its kernel, and why.
type Counts struct {
	Missing   uint64 // the kernel did not have the entry
	Elsewhere uint64 // the kernel had it with a different destination
	Expiring  uint64 // the entry was about to expire, although the active director's was not
	Stale     uint64 // the active director no longer had it, so it was removed
}

// add adds the counts of a comparison.
func (c *Counts) add(more Counts) {
	c.Missing += more.Missing
	c.Elsewhere += more.Elsewhere
	c.Expiring += more.Expiring
	c.Stale += more.Stale
}
