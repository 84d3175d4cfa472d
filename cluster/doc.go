// Package cluster forms a cluster from a set of nodes: it determines which nodes are members, elects a
// leader, replicates commands through raft, and grants the leader the lease to serve.
//
// Package cluster does not interpret commands (the raft.FSM does) and does not touch the kernel.
//
// The package promises no stable Go API.
//
// # Structure
//
// A [Node] consists of parts. Each part answers one question:
//
//	peerMonitor  which nodes answer?            peers.go; losses.go has those without their data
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
// # Membership
//
// Nodes bootstrap a cluster once; bootstrapvote.go explains why they form only one. Later nodes join as non-voters, and
// are promoted when they have caught up, until five vote. After that, votes only move (moves.md). After the loss of a
// majority, a recovery turns one node into a cluster with a new id. Every connection carries that id, so no old member
// can take part.
//
// Nodes ask each other for their state in a hello. Each director declares its tracked checks there, and the others
// remember them while it is down. Members also compare digests of their state (damage.md).
//
// # Serving
//
// Only raft's leader can get the lease of the group default. The voters lease each further group separately, without an
// election. Only this package knows that the lease of slot 0 comes from another protocol: the director, the vip.Keeper
// and the fence treat all slots alike. The [Owner] is told the result: prepare, hold until, leave, release. abandon.go
// frees the leases of a process that has ended.
//
// Who serves need not be who leads. State.Active is the owner of the group default, and State.Leader is the node for
// writes. They differ while a director serves without a quorum, or its lease outlives its leadership. A barred
// director, such as a database's replica, may lead, but its Owner never gets the lease.
//
// Each director's [Fitness] travels in the replies to lease requests. This package only compares these values to decide
// when the VIPs move (moves.md). The rules of a failback are in failback.go and claim.go.
//
// In a pair, the two directors also exchange beacons, and one that hears no owner serves alone. It refuses changes,
// unless its peer has lent it its vote before a clean stop. Package loan has the whole state of that, and the rest of
// this package reads one loan.View.
//
// # Changing the protocols
//
// Clusters are tested in one process, on a fake clock. A change begins with a test:
//   - who may serve, or commit alone: the simulation of package lease, grouplease, pair or loan;
//   - how those rules meet time, messages and the fence: the tests of package serving;
//   - when the lease stretches: lease/stretch_test.go, and then packages leasing and carrier;
//   - when a pair announces its VIPs: internal/pair/return_test.go, and then internal/pair/announce.go, package voice
//     and internal/dataplane/vip/announce.go;
//   - an owner whose program is dead: lease/plea_test.go and its twin in grouplease, and then
//     internal/leasing/damper.go and internal/agent/director/fitnessprogram.go.
//
// Before you take a new version of hashicorp/raft, check what the code assumes of it (raft.md).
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
// [ErrDamaged], and can join as a new node. Half of a pair may catch up with an older copy of the whole directory (setback.go).
//
// A node stops with [ErrTooOld] when node.json, a log entry or another member shows that the cluster has
// a level that this release does not support.
package cluster
