// Package connsync makes sure that this kernel knows the connections of the active director, and says whether it does.
//
// The kernel's sync daemons, which the converge loop runs, carry most connections, helped by package livesync. This
// package closes the gaps:
//   - copy.go gives a standby the connections that the daemons have not delivered;
//   - cost.go and trust.go tell its comparisons, and those of the mesh, how long they may pause;
//   - clients.go tells which entries belong to its own clients;
//   - mesh.go does so for groups, which all directors carry, and warmth.go decides when one knows enough to serve them;
//   - owners.go tells who has the originals of the groups with one owner;
//   - translations.go lets package natsync use the stream and the comparisons for source NAT;
//   - handover.go gives the newest ones to the next director in a planned move;
//   - latecopies.go ends the copies that have come after the removal of their server;
//   - synced.go decides when a standby knows enough to be eligible, and when any director stops waiting for a proof;
//   - guard.go is the only writer of the nftables table that says which hosts may send sync messages;
//   - reception.go notices that no messages arrive, and othermaster.go that another cluster uses the same sync id;
//   - status.go reports all this.
package connsync
