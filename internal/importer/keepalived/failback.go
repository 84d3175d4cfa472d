package keepalived

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// preempt converts the priorities of the instances whose group prefers no director, and the preemption of those in the default
// group. keepalived preempts by default, but only a file that asks for it gets cluster.failback.
func (c *converter) preempt(inDefault []*instance, strict bool) {
	var best *instance
	for _, i := range c.router.instances {
		placed := slices.ContainsFunc(c.router.groups, func(g ipvs.Group) bool { return g.Name == i.unit.group && len(g.Prefer) > 0 })
		if !placed && (best == nil || i.priority > best.priority) {
			best = i
		}
	}
	if best == nil {
		return
	}
	at, keyword := best.priorityLine()
	c.notePreference(at, keyword, best.priority)

	var (
		asked   *statement // with the longest delay
		refused []*statement
		longest time.Duration
	)
	for _, i := range inDefault {
		switch p := c.preemption(i, strict); {
		case p.refused != nil:
			refused = append(refused, p.refused)
		case p.asked != nil && (asked == nil || p.delay > longest):
			asked, longest = p.asked, p.delay
		}
	}
	switch {
	case asked != nil:
		c.router.failback = min(max(longest, limits.MinFailback), limits.MaxFailback)
		c.notes.add(Differs, asked.Line, asked.Keyword(), "the directors get cluster.failback: %v. The time starts when the preferred director is eligible and knows the connections, and it also applies after ipvs-ha transfer", c.router.failback)
		for _, s := range refused {
			c.notes.add(Lost, s.Line, "nopreempt", "another instance preempts, and all VIPs move together, so these move back too; to prevent that, delete cluster.failback")
		}
	case len(refused) < len(inDefault):
		c.notes.add(Differs, at, keyword, "the VIPs do not move back by themselves when a host with a higher priority returns; ipvs-ha transfer moves them. If they should, add failback: 30s to cluster in the directors' configuration")
	}
}

// priorityLine returns the place for a note about the priority of i.
func (i *instance) priorityLine() (at line, keyword string) {
	if s := i.Last("priority"); s != nil {
		return s.Line, "priority"
	}
	return i.Line, "vrrp_instance"
}

// strictByDefault returns vrrp_strict.
func strictByDefault(root *statement) (strict bool) {
	for _, g := range root.All("global_defs") {
		strict = isOn(g, "vrrp_strict", strict)
	}
	return strict
}

// A preemption is what an instance says about taking the VIPs from a lower priority. The zero value is
// keepalived's default.
type preemption struct {
	asked, refused *statement // at most one is set
	delay          time.Duration

	// These are set even if keepalived ignores them.
	nopreempt    *statement
	writtenDelay time.Duration
}

// preemption reads the lines of i that take effect in keepalived. strict is vrrp_strict.
func (c *converter) preemption(i *instance, strict bool) (p preemption) {
	strict = isOn(i.statement, "strict_mode", strict)
	owner := i.priority == ownerPriority
	master := i.master && !i.usesAH() || owner && (i.master || !i.Has("state"))
	if strict {
		master = owner
	}
	s := i.Last("preempt", "nopreempt")
	if s != nil && s.Keyword() == "nopreempt" {
		p.nopreempt = s
	}
	switch {
	case s == nil:
	case s.Keyword() == "preempt":
		p.asked = s
	case owner:
		c.notes.add(Ignored, s.Line, "nopreempt", "keepalived ignores this line, because the priority is 255")
	case master:
		c.notes.add(Ignored, s.Line, "nopreempt", "keepalived ignores this line, because the state is MASTER")
	default:
		p.refused = s
	}
	if s = i.Last("preempt_delay"); s == nil {
		return p
	}
	delay, ok := c.seconds(s)
	switch {
	case !ok:
		return p
	case p.refused != nil:
		c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores the delay of %v, because of nopreempt", delay)
		return p
	case master && delay > 0:
		c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores the delay of %v and preempts at once, because the instance starts as MASTER", delay)
	case strict && delay > 0:
		c.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores the delay of %v and preempts at once, because of strict mode", delay)
	default:
		p.delay = delay
	}
	p.asked, p.writtenDelay = s, max(delay, limits.MinFailback)
	return p
}

// isOn returns the value of a switch in block, or old. It consumes nothing, because the switch has other effects.
func isOn(block *statement, keyword string, old bool) bool {
	for _, s := range block.Body {
		if s.Keyword() == keyword {
			old = slices.Contains([]string{"", "true", "on", "yes"}, s.Look(1))
		}
	}
	return old
}

// usesAH reports whether i has AH authentication, with which keepalived starts as BACKUP. It consumes nothing.
func (i *instance) usesAH() bool {
	return slices.ContainsFunc(i.Body, func(block *statement) bool {
		return slices.ContainsFunc(block.Body, func(s *statement) bool { return s.Keyword() == "auth_type" && s.Peek() == "AH" })
	})
}

// failbackKey returns what follows the other keys of cluster in a director's configuration.
func (r *router) failbackKey() string {
	if r.failback == 0 {
		return ""
	}
	return fmt.Sprint(", failback: ", r.failback)
}

// notePreference says how the priorities become preferences. A file has only its own host's priority, so even
// the default needs a note: the other host's may be higher or lower.
func (c *converter) notePreference(at line, keyword string, priority int64) {
	p := preference(priority)
	low, high := priority, priority
	for low > 1 && preference(low-1) == p {
		low--
	}
	for high < ownerPriority && preference(high+1) == p {
		high++
	}
	tie := ""
	if low != high {
		tie = fmt.Sprintf(" The priorities %d to %d share a number; if two hosts have them, add 1 for the higher one.", low, high)
	}
	c.notes.add(Todo, at, keyword, "priority %d becomes a preference. Every director needs its own, which the import of its keepalived.conf names; the default, %d, stands for priority 100.%s The first owner may still be another director; ipvs-ha transfer changes that. After the takeover, run on this host: %s",
		priority, defaultPreference, tie, verbatim(fmt.Sprintf("ipvs-ha prefer %s %d", cmp.Or(c.node, "$(hostname)"), p)))
}

// defaultPreference is that of ipvs-ha prefer, for keepalived's default priority, 100.
const defaultPreference = 50

// preference returns the preference, 0 to 100, for a priority from 1 to 255. A higher priority never gets a
// lower preference. The priorities from 80 to 120, the multiples of ten, 254 and 255 share theirs with no other.
func preference(priority int64) int64 {
	step := priority/10*2 + min(priority%10, 1) // the priorities between two multiples of ten are one step
	switch {
	case priority < 80:
		return 14 + step
	case priority <= 120:
		return priority - 50
	case priority < 254:
		return 46 + step
	}
	return priority - 155
}
