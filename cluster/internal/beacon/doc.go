// Package beacon carries the beacons of a pair between its two directors, on three kinds of paths:
//
//   - a datagram to the cluster port;
//   - a broadcast frame with EtherType 0x88B5 on each VIP interface, which IP firewalls do not see;
//   - the datagram again, sent to the hardware address of each VIP interface's gateway. A router
//     delivers it even if the switch separates the directors.
//
// Without any gateway, a neighbour can answer the questions in its place. It carries no beacons.
//
// Each beacon tells on which paths its sender hears the receiver, so both know both directions.
//
// Until a run has heard its peer, a lookout on the VIP interfaces finds out who sends from the peer's address, and whether
// that host has the VIPs. See [Paths.Overhear].
//
// A Watch uses the same interfaces and gateways for package isolation, in a cluster of any size. Its frames are
// authenticated like beacons, but have no numbers: replaying them can only hide the loss of a network.
//
// # Forgery and replay
//
// A beacon is authenticated with the secret and the cluster's name, and is not encrypted. Without a
// secret, anyone who can reach a path can forge one. ARP and neighbour discovery are never authenticated.
//
// A node's numbers grow across restarts: a run begins above both the wall clock and the numbers that
// earlier runs have reserved in a file. If the file is lost or cannot be written, and the clock is also set
// back, the peer ignores the node until the node hears from it which number to exceed.
//
// A receiver accepts only numbers above the highest that it has seen. It stores that number every minute
// and when it closes. A handshake is impossible, because a beacon must count even if its sender hears
// nothing. So someone who records beacons can still deliver late, once each and in order, those that are
// newer than all that the receiver remembers: those that were lost or sent while it was down, those of
// the last minute before it crashed, and all if it has lost its file. The first current beacon ends that.
package beacon
