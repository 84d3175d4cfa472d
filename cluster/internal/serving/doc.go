// Package serving decides which slots this node may serve, and until when. It is the code that prevents two owners.
//
// Three pure machines make the rules: package lease for the group default, grouplease for the other groups, and pair
// for a director without a majority. A [Runner] gives them time and messages, and tells each [Holder] the later of the
// deadlines. It knows raft and the rest of the node only as a [Raft] and a [Node], and opens no socket.
//
//	leaserunner.go, leaseasks.go, leasetransfer.go   the leader's lease
//	grouprunner.go, grouplinks.go                    the leases of groups
//	pairrunner.go, pairowner.go, pairslot.go         the beacons and permits of a pair
//	promises.go                                      what a restart must remember
//	raftheartbeat.go                                 which of raft's heartbeats are needless
//	access.go, groupaccess.go, pairstate.go          what other packages may ask
//
// The locks are taken in the order Runner.judging, Runner.mu, Pair.mu, and never by another package. What runs with
// each renewal allocates little and reads the clock once, because it decides the cost of an idle agent.
package serving
