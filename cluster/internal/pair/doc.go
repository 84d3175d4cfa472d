// Package pair decides which of two directors serves while they have no majority lease. A Machine
// does no I/O, has no goroutine and reads no clock. Times are durations since boot.
//
// The directors exchange beacons six times in a lease, L. A director hears its peer for L/2 after a
// beacon. Without mutual contact it asks its gateway, and if it hears neither, it is cut off. An
// owner has a permit, a deadline that the fence enforces. To yield is to drop a claim, or to stop
// extending the permit.
//
//  1. A standby that is ready, with a table and a carrier, claims unless it must yield. It serves 7 L/6 after
//     the claim was sent. After a start it listens for L/3 first, because an owner would yield to its claim.
//  2. The wait starts over if it sent nothing for L/3, or if contact or doubt begins or ends.
//  3. An owner extends its permit to L with each beacon, also while it has a majority lease. If the
//     permit lapses, it is a standby.
//  4. Read the clock, empty the sockets, decide, send, then extend, unless that took L/3. Ignore
//     older beacons.
//  5. Yield to a peer that claims or serves and does not hear you: only you know of the conflict.
//     An owner goes on yielding if that peer falls silent.
//  6. But if that peer is cut off, it is probably deaf. Yield only if you neither serve nor hear
//     the gateway.
//  7. In doubt (you are cut off, or such a peer is), wait 7 L.
//  8. If both hear each other, serving beats claiming. Then prefer the one that was not cut off,
//     the fitter, the lower id. A beaten owner shuts its fence at once, and so does one that yields
//     by rule 5 to an owner that would beat it. The winner begins or extends no permit while the loser
//     still claims.
//  9. Without a majority lease, yield to a fitter standby that hears you. Unless you serve, also yield
//     to an equally fit one that the group prefers. Neither holds for a peer that is excluded for its release.
//  10. Grant no lease while the fence may have your permit, but go on voting. A grant ends your claim.
//  11. A leader whose peer still serves 2 L after the election transfers leadership to it. Package cluster does that.
//  12. Announce the VIPs again when the peer is heard again or stops serving, and after every
//     announcement by a deaf peer.
//  13. Serve no earlier than 2 L/3 after your promise to the peer has ended, however long that is.
//     Claim meanwhile, so that the waits do not add up.
//  14. Heed every director that is heard. One that was replaced or removed, or is a copy, stands
//     aside at once, even with a majority lease. So does one of two clusters with the same VIPs.
//     That lasts until 4 L after the other's last beacon. Meanwhile it grants no lease to a peer that it
//     does not hear, which may have just joined. See Relation.
//  15. Serve at once, whatever you have promised, if the peer's host says that the agent that you last heard
//     serving has ended, and that its fence is shut. That holds for L/2 after the time that it echoes, unless
//     you have granted a lease or heard another agent since. See Notice.
//  16. If you have lent your vote, grant the leader's lease to no peer that is less fit. It yields by rule 9.
//  17. If your log is shorter too, be not ready for 3 s + 2 L after you first hear the peer, unless you serve,
//     or it has served or falls silent.
//  18. After a start or a loss of the carrier you are returning, until you hear the peer, or the gateway for L/2, but at
//     most for a minute. If you serve then and hear that the peer does too, shut your fence at once, unless it is
//     returning too and loses by rule 8.
//  19. Announce nothing while the peer serves and is likely to win. While you are cut off and for L/2 after that, announce
//     only every 10 s if you are returning, or for the first minute if you have a gateway or had a stand-in. With a gateway,
//     repeat nothing in the first 35 s of a return. When a restraint ends, announce again. Otherwise answer the peer's
//     announcements. A majority lease lifts both restraints.
//  20. Without a gateway, a neighbour may stand in for it, but only while the peer is silent.
//  21. Until you first hear the peer or agree with it on a lease, and unless you serve, ask whoever sends from its address
//     for your VIPs, one after the other. Do not claim while it sends, until several probes in a row are unanswered.
//
// If the owner's beacons arrive, the standby does not claim. If the standby's arrive, the owner
// stops extending, and its fence shuts before the wait is over. So the two never both serve if,
// throughout the last 4 L, beacons could pass within L/6 both ways, or one way from a director
// whose gateway answers; a stand-in is not enough. Otherwise both may serve, until at most 4 L after the repair.
//
// Each slot has a Machine of its own, and the guarantee holds for each. See Slots.
//
// The gateway is asked at most every 250 ms. If L is shorter, it must have answered for that much
// longer.
//
// During a change of profile the leases differ. Waits then use the longer one, and permits and the
// interval between beacons the shorter one, so it is enough that one director knows both. The
// caller keeps that knowledge across restarts: see Recall and RecallPeer.
package pair
