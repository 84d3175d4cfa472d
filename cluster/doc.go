// Package cluster forms a cluster from a set of nodes: it determines which nodes are members, elects a
// leader, replicates commands through raft, and grants the leader the lease to serve.
//
// Package cluster does not interpret commands (the raft.FSM does) and does not touch the kernel.
//
// # Structure
//
// A [Node] consists of parts. Each part answers one question:
//
//	peerMonitor  which nodes answer?            peers.go
//	exclusion    which are too old to count?    exclusion.go
//	joiner       is this node a member?         join.go
//	bootstrap    which nodes form a cluster?    bootstrap.go, bootstrapvote.go
//	membership   who is a member?               members.go, admission.go
//	seating      which members vote?            seating.go; the rules are in seats.go
//	leadership   which node should lead?        leadership.go
//	proposer     what is committed?             propose.go
//	forwarder    where is the leader?           forward.go
//	serving      what may this node serve?      serving.go; the code is in internal/serving
//	groupMover   which groups should move?      groupmoves.go, groupfailback.go
//	pairHalf     is it half of a pair?          pair.go, pairrecover.go
//	lending      may it commit alone?           pairloan.go; the rules are in internal/loan
//	auditor      is this node's state right?    audit.go, divergence.go
//	saver        which snapshots may remain?    snapshots.go
//	raftState    what does raft know?           raftstate.go
//
// Membership, seating and leadership act only on the leader, in one goroutine (leaderloop.go).
//
// # Goroutines
//
// The peer loop asks all peers for their state about once a second, and is the only writer of the address
// book, and of the bootstrap vote and the membership in node.json. The lease goroutine advances the lease
// machines when they are due, and calls the Owner and the Holders of groups. An observer wakes these two and the leader loop when raft's
// state changes. Raft's messages pass internal/transport. Each write to the data directory is timed, and a
// slow one stops the node.
//
// # Ports
//
// Raft and the requests between nodes share one TCP port. Package peer describes the protocol;
// requests.go lists the requests and decides which connections are refused. Lease messages are UDP
// datagrams to the same port number. If one gets no reply, it is retransmitted over
// TCP. Gossip has an optional port of its own (UDP and TCP). It only discovers addresses
// (internal/discovery), and does not affect membership.
//
// # Data directory
//
// The data directory (internal/datadir) holds the node's random id, the cluster's id, the address book, and raft's
// log and snapshots. It is the node's identity: with an empty directory the node is a new one, and
// a directory must never be copied. A node that finds a file missing, damaged or older than the others stops with
// [ErrDamaged], and can join as a new node.
//
// A node stops with [ErrTooOld] when node.json, a log entry or another member shows that the cluster has
// a level that this release does not support.
package cluster
