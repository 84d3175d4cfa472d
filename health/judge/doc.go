// Package judge turns the results of health checks into verdicts: the share of its weight that
// each destination gets. It does no I/O and reads no clock.
//
// The share of a destination is the smallest of the shares that its checks give it. A new destination
// gets no connections before its first result, unless no other one is known to be serving.
//
// # Proven definitions
//
// A mistake in the definition of a check makes all servers fail. So the failures of a definition
// count only when the definition is proven: a target has passed it on this director. Until then, a
// destination keeps the share that it had before the definition was changed, or before the check
// was added. A new destination has no such share, so failures always count for it. Nor does a
// service with fail_open: never and when_down: remove wait for a proof. A check loses
// its proof when no destination uses it any more.
//
// The proof is not replicated, because each director collects its own: standby directors probe,
// too. A director has no proof of definitions that are older than its agent, or of checks that
// only run on the active director. It trusts them: all definitions of the first table are proven,
// and Adopt proves those that have no result yet. Otherwise a service whose only server dies
// together with the active director would never use its backups. The price is that a restart of
// the agent ends the protection from a mistake that nobody has corrected.
package judge
