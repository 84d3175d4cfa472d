// Package isolation decides whether a director has lost the network of a VIP interface that still has its carrier.
// It is a state machine without I/O, goroutines or its own clock.
//
// In each round, a node broadcasts a frame on each VIP interface, which lists the nodes that it hears there. Two nodes
// are in contact while each hears the other. A director also asks its gateway now and then. That is the next hop of
// a default route of the host or of the table; if there are several, any will do. A director whose gateway answers is
// never isolated.
//
// Silence proves nothing, because the other side may be dead, or may never have been audible. So a director that misses
// a gateway or a peer that it once heard asks the members for their Report, over the cluster network. It is isolated if
//
//   - its gateway has stopped answering, and that of another director answers; or
//   - it has lost a peer that goes on sending, and that peer is in contact with a gateway or with more nodes.
//
// If it hears nothing, and the lost peer is no better off, the verdict is undecided. Without any report, half of a pair
// goes by the other's beacons, and any other director only says that its gateway has fallen silent too.
//
// A report must hold for several rounds of both nodes. Rounds are counted, not timed, so a node that is slow or paused
// only delays the verdict. Rounds follow each other more quickly while a verdict is pending.
package isolation
