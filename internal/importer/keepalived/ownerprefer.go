package keepalived

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// groupFailback stands for keepalived's immediate preemption. It keeps a host that fails again and again from taking the VIPs each time.
const groupFailback = 30 * time.Second

// prefer sets the directors that g prefers, and its failback.
func (c *converter) prefer(g *ipvs.Group, s share, strict bool) {
	first, wanted := s[0].lead, s[0].side
	if slices.ContainsFunc(s, func(u *unit) bool { return u.side != wanted }) {
		wanted = anyHost
	}
	own, others := c.preferredNames()
	at, keyword := first.priorityLine()
	switch {
	case wanted == anyHost:
	case len(others) != 1 && wanted == thisHost:
		g.Prefer = []string{own}
		c.notes.add(Todo, at, keyword, "%s seems to belong on this host, so the group %s prefers it. Add the other directors to prefer, by falling priority", first.rank(), g.Name)
	case len(others) != 1:
		c.notes.add(Todo, at, keyword, "%s seems to belong on another host, but the file does not say on which. Give the group %s the key prefer, with the directors by falling priority", first.rank(), g.Name)
	default:
		if g.Prefer = []string{own, others[0]}; wanted == otherHost {
			slices.Reverse(g.Prefer)
		}
		c.notes.add(Todo, at, keyword, "the group %s prefers %s, judging by %s. Check in the other file that %[2]s has the higher priority; if not, reverse prefer", g.Name, g.Prefer[0], first.rank())
	}
	if slices.ContainsFunc(g.Prefer, func(name string) bool { return strings.HasPrefix(name, "address-of-") }) {
		c.notes.add(Todo, c.router.instances[0].Line, "", "the file does not name all hosts, so prefer in the table has placeholders that begin with address-of-. Replace each with the name or the cluster address of its director; until then, it has no effect")
	} else if len(g.Prefer) > 0 {
		c.notes.add(Todo, c.router.instances[0].Line, "", "prefer in the table has the addresses of the keepalived hosts. If the directors get other cluster addresses, write those, or their names")
	}
	c.failBack(g, instancesOf(s), strict)
}

// failBack sets the failback of g. It takes nopreempt and preempt_delay as they are written, even where this host ignores them
// because of its state: the other host has the other state, and its file must give the same table.
func (c *converter) failBack(g *ipvs.Group, instances []*instance, strict bool) {
	var asked, declined *statement
	var delay time.Duration
	for _, i := range instances {
		p := c.preemption(i, strict)
		asked, declined, delay = cmp.Or(asked, p.asked), cmp.Or(declined, p.nopreempt), max(delay, p.writtenDelay)
		if p.nopreempt != p.refused {
			c.notes.add(Differs, p.nopreempt.Line, "nopreempt", "keepalived preempts in spite of this line, but the group %s does not move back by itself. If it should, give it the keys prefer and failback", g.Name)
		}
	}
	delay = min(cmp.Or(delay, groupFailback), limits.MaxFailback).Round(time.Millisecond)
	all := c.router.instances
	unequal := slices.ContainsFunc(all, func(i *instance) bool { return i.priority != all[0].priority })
	switch at := instances[0].Line; {
	case declined != nil:
	case len(g.Prefer) > 0 && (asked != nil || unequal):
		g.Failback = ipvs.Duration(delay)
		c.notes.add(Differs, at, "vrrp_instance", "a group moves back when the director that it prefers has been eligible for %v (failback), also after ipvs-ha transfer", delay)
	case asked != nil:
		c.notes.add(Todo, asked.Line, asked.Keyword(), "the file does not say which host has the higher priority. For the group %s to move back to it, add prefer: [THAT-HOST] and failback: %v to the group", g.Name, delay)
	default:
		c.notes.add(Differs, at, "vrrp_instance", "a group without failback does not move back when a host with a higher priority returns; ipvs-ha transfer --group moves it. If it should, give it the keys prefer and failback")
	}
}

// preferredNames returns this host and the others as entries of prefer: their addresses, or the placeholders of the
// configurations in lower case.
func (c *converter) preferredNames() (own string, others []string) {
	entry := func(director string) string {
		return strings.ToLower(strings.ReplaceAll(director[:min(len(director), maxDirectorName)], "_", "-"))
	}
	own = entry(cmp.Or(c.router.source, ownPlaceholder))
	if c.router.source == "" && len(c.router.peers) == 0 && len(c.ids) > 1 && slices.Contains(c.ids, c.id) {
		own = entry(idPlaceholder(c.id))
	}
	for _, director := range c.directors() {
		if name := entry(director); name != own {
			others = append(others, name)
		}
	}
	return own, others
}

const maxDirectorName = 63
