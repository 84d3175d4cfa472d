// Package replica reads and changes the replicated state.
//
// A write is checked against this node's copy, raises the cluster's level if it must, and is proposed to the leader.
// The node then waits until its own copy has the write, and asks each reachable director whether its kernel has it.
// Before the proposal, the guard works out what the write does to traffic, and warns or refuses: see package impact.
//
// A command is applied in full or not at all. Most commands are one log entry. A new table that is too large for one
// entry is proposed as several parts, which change nothing, and a final entry, which replaces the table. The client
// chooses the id of a write, which makes a retry harmless: the state machine remembers the results of the last 10,000
// writes. If the leader's reply is lost, the write is reported as having an unknown outcome.
//
// Every node times the deadlines of drains, and the leader commits their ends (deadlines.go). confine.go keeps a
// limited token within its services, and bindings.go ties each token to the cluster secret under which it was created.
//
// Two fences must never have an address in different slots. An address that changes groups therefore waits until every
// director has confirmed the change. fsm/slots.go begins the wait, and regroup.go ends it.
package replica
