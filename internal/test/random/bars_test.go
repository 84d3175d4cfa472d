package random

import (
	"fmt"
	"slices"
	"time"
)

// noticeTime is how long a director may go on serving after a primary check has begun to bar it. It covers the check's
// interval, and the lease of an agent that is paused or dead.
const noticeTime = 10 * time.Second

// A post is an address on a director.
type post struct {
	vip      string
	director *host
}

// A bar forbids a post.
type bar struct {
	since   time.Duration // by the stopwatch
	binding time.Time     // no later request may be accepted; zero: the director may not have noticed yet
}

// barredBy returns the primary check that bars a director from an address, or "".
func (r *run) barredBy(p post) string {
	if !r.mayServe(p.director) {
		return "primary"
	}
	if t := r.tieOf(p.vip); t != nil && !t.allows(p.director) {
		return t.file
	}
	return ""
}

// rebind changes who may serve what. Lift a bar before the action that lifts it, and set one after.
func (r *run) rebind(change func()) {
	if r.bars == nil { // the cluster has not formed
		change()
		return
	}
	r.checkBars()
	change()
	r.checkBars()
}

// checkBars fails if a barred director has accepted even one request of a probe. The first bars bind at once.
func (r *run) checkBars() {
	first := r.bars == nil
	if first {
		r.bars = map[post]bar{}
	}
	for _, vip := range r.watched {
		accepted := r.probes[vip].Accepted()
		for _, h := range r.where(func(h *host) bool { return !h.witness }) {
			p := post{vip, h}
			check := r.barredBy(p)
			if check == "" {
				delete(r.bars, p)
				continue
			}
			b, known := r.bars[p]
			if !known {
				b.since = r.watch.read()
			}
			if b.binding.IsZero() && (first || r.watch.read()-b.since > noticeTime) {
				b.binding = time.Now()
			}
			r.bars[p] = b
			for _, a := range accepted {
				if a.Director == h.name && !b.binding.IsZero() && a.Sent.After(b.binding) {
					r.failGravely("a barred director serves: %s has accepted a packet for %s at %s, against the primary check %q", h, vip, a.Sent.Format(clock), check)
				}
			}
		}
	}
}

// barsHold keeps a step from ending before checkBars can judge it.
func barsHold(r *run, v *view) error {
	for _, vip := range r.watched {
		owners := v.ownersOf[vip]
		if vip == mainVIP {
			owners = v.owners
		}
		if slices.ContainsFunc(owners, func(h *host) bool { return r.barredBy(post{vip, h}) != "" }) {
			return fmt.Errorf("the owners of %s are %v", vip, owners)
		}
	}
	return nil
}

// primaryWait is longer than a former primary waits for the director that has served last.
const primaryWait = 18 * time.Second

// overrule follows the remedy of status for a true primary that is barred. Only two may need that: a former primary, which
// the actions promote even if nobody has seen it as a replica, and half of a pair that misses its peer.
func (r *run) overrule(v *view) {
	missesPeer := r.pair() && (!r.connected() || r.some(func(h *host) bool { return h.standing != retired && !h.answers() }))
	force := func(h *host, group string) {
		mayBar := func(f faultStatus) bool {
			excused := h.demoted && f.Code == "stale-primary" || missesPeer && f.Code == "primary-unconfirmed"
			return excused && slices.Contains(f.Nodes, h.name) && (f.Groups == nil || slices.Contains(f.Groups, group))
		}
		if slices.ContainsFunc(v.verdicts[h].Faults, mayBar) {
			r.operate(h, "transfer", h.name, "--force", "--group", group, "--timeout", "4s")
		}
	}

	if r.primary != nil {
		force(r.primary, defaultGroup)
	}
	for _, t := range r.databases() {
		for _, h := range r.where(func(h *host) bool { return t.passes[h] && t.deposed != h }) {
			force(h, t.group)
		}
	}
}
