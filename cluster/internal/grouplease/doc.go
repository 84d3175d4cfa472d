// Package grouplease decides which director may serve each group with one owner, and until when. At most one has a
// group's lease at any time, whatever the network, the clocks and the processes do.
//
// # Protocol
//
// There is no election. Each voting director keeps sending each voter an [Ask], which says for each slot how fit the
// director is and whether it wants the lease. A voter promises a slot to one process at a time (voter.go). A lease needs
// the promises of a majority, and counts from before the ask was sent (owner.go). A newer ask that does not want the
// slot ends the promise, so a director wants a slot until its fence is shut.
//
//	Idle       this node does not want the lease
//	  | the owner names this node as its heir (or the slot is free, and this node comes first: straight to Requesting)
//	Preparing  this node gets ready to serve
//	  | ready
//	Requesting it wants the lease; back to Idle if another comes first, or after a while
//	  | a majority grants
//	Held       renewed with each ask; back to Requesting if it runs out
//	  | the heir wants the lease
//	Leaving    this node is still serving, and hands its connections to the heir
//	  | done; or from any phase, because this node must not serve
//	Releasing  this node shuts its fence, and is Idle after that
//
// succession.go says who comes first. The lease stretches like the leader's, by the rules of package leasing, and all
// groups of one director have the same length. restart.go spares a restarted voter the long wait. detour.go lets two
// directors hear each other through a third voter.
//
// # Structure
//
// A [Machine] does no I/O, starts no goroutine and reads no clock but the one it is given. The tests run it in simulated
// time, with a log, fences and the rules of a pair.
package grouplease
