// Package judge turns the results of health checks into verdicts: the share of its weight that
// each destination gets. It does no I/O and reads no clock.
//
// The share of a destination is the smallest of the shares that its checks give it. A new destination
// gets no connections before its first result, unless no other one is known to be serving.
//
// # Common failures
//
// Servers are probed at different times, so a failure of all of them would seem to begin and end with a single one.
// The first would leave before fail_open applies, and the last after it has ended. With Judge.Compare, a destination in
// use that fails is therefore only a suspect, until three things have happened in this order:
//
//  1. It fails a probe.
//  2. Witnesses pass that check: enough healthy destinations that fail_open cannot apply. They are probed at once.
//  3. It fails again.
//
// A single failure takes these steps during its retries, unless the witnesses are slower than those. In a common
// failure the witnesses fail too, and all fall in one verdict. If the witnesses have just recovered, the third step
// waits for one interval and retry after their first success, and fail_open lasts until then. A suspect that passes a
// probe stays in use while it collects its other successes. A strict service compares nothing, because it must leave a
// demoted database at once.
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
//
// # Takeovers
//
// A check that worked for another program may be unable to pass here, as a command in the checker's sandbox. So when the
// table takes over a service that a kernel has (Judge.Inherit), its destinations begin as the kernel has them: those in use
// stay, and the others wait for their first success. The failures of a check count only when a destination of that service
// has passed it, even in a strict service. The takeover ends, and all failures count, when destinations that pass all
// their checks are enough to keep the service up.
//
// Each host has its own sandbox, so each director ends the takeover for itself, and resumes it after a restart. If it
// becomes active before that, the destinations in use are those of the log.
package judge
