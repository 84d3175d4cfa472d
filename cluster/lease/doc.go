// Package lease decides which node of a cluster may serve, and until when. At most one
// node has the lease at any time, whatever the network, the clocks and the processes do.
//
// # Protocol
//
// Raft elects a leader. The leader asks every voter for the lease, up to [timing.Requests]
// times per lease period. A voter that grants a request promises to grant no
// other node's request for that period. The lease needs grants from a majority. It
// counts from before the requests were sent, less the clock drift and the fence's
// lateness. Two majorities have a voter in common, so the next lease begins
// after the previous one ends.
//
//	Idle       this node does not lead
//	  | elected while the former leader serves (otherwise straight to Requesting)
//	Preparing  this node gets ready to serve
//	  | ready, or two thirds of the former lease have passed
//	Requesting the voters are asked
//	  | a majority grants
//	Held       renewed until another node leads (Idle), even if raft deposes this one
//	  | the transfer target asks for the lease
//	Leaving    this node is still serving, and hands its connections to the target
//	  | done, or the lease has ended
//	Releasing  this node shuts its fence
//	  | shut
//	Released   until this node is elected again
//
// A planned move is a transfer. The leader names the target in its lease requests, and
// the voters may elect the target at once. When the target asks for the lease, the former
// leader gives it the newest connections. It still holds the lease and keeps serving, but does not
// renew the lease. Then it shuts its fence, releases the lease, and grants it to the target.
//
// When the leader is lost, a follower need not wait for raft's timers. It knows when the
// lease that it has granted ends, polls the other voters, and stands for election when a
// majority agrees.
//
// Under strain the leader asks for a longer lease (package leasing), takes unanswered requests back
// (probe.go), and keeps its lease while raft elects it again (outlive.go). binding.go spares a
// restarted voter the long wait.
//
// A pair of voters can keep serving when they lose contact, if the operator wants that:
// neither can be elected without the other's vote, so the one that has the lease extends it
// on its own.
//
// A barred director ([Fitness.Barred]) votes and leads like any other, so that the cluster can
// still be changed, but it leaves its lease unused.
//
// # Structure
//
// A [Machine] is the whole protocol of one node. It does no I/O, starts no goroutine and
// reads no clock but the one it is given. The simulation in this package runs thousands of
// clusters of machines with injected faults.
package lease
