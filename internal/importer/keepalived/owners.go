package keepalived

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A share is the units that have one owner here, sorted by name.
type share []*unit

// byName orders units in the same way in the files of all hosts, whatever the order of their blocks.
func byName(a, b *unit) int {
	if order := strings.Compare(a.name, b.name); order != 0 {
		return order
	}
	return strings.Compare(a.lead.Arg(1), b.lead.Arg(1)) // a sync group may have the name of an instance
}

// owners decides which VIPs have one owner, and converts the priorities. If some units move apart, each becomes a group.
// It needs the services.
func (c *converter) owners(root *statement) {
	r := &c.router
	if len(r.instances) == 0 {
		return
	}
	c.settleRepeats()
	var shares []share
	if r.apart {
		shares = c.shares()
	}
	strict := strictByDefault(root)
	taken := map[string]bool{slot.DefaultName: true, anycastName: true}
	for _, s := range shares {
		g := ipvs.Group{Name: groupName(s[0].name, taken)}
		for _, u := range s {
			u.group = g.Name
		}
		c.prefer(&g, s, strict)
		r.groups = append(r.groups, g)
	}
	if len(shares) > 0 {
		c.noteGroups(shares)
		c.noteDetours()
		c.noteMarks()
		c.noteCheckSources()
	}
	c.noteRepeats()
	r.dropWatched()

	rest := slices.DeleteFunc(slices.Clone(r.units), func(u *unit) bool { return u.group != "" })
	if len(rest) > 1 && !r.apart {
		c.notes.add(Differs, rest[1].instances[0].Line, "vrrp_instance", "%s can move alone in keepalived. Here all VIPs move together, as in a vrrp_sync_group. To part them, give each a group; see docs/groups.md", instanceNames(r.instances))
	}
	c.preempt(instancesOf(rest), strict)
}

// shares returns what becomes a group, sorted by name. A note names the other units, if they move apart.
func (c *converter) shares() (list []share) {
	addressed := map[*unit]bool{}
	for _, v := range c.router.tableVIPs() {
		addressed[v.unit] = true
	}
	var rest []*unit
	all := c.joinGateways(slices.SortedFunc(slices.Values(c.router.units), byName))
	if len(all) == 1 {
		return nil
	}
	for _, s := range all {
		if slices.ContainsFunc(s, func(u *unit) bool { return addressed[u] }) {
			list = append(list, s)
		} else {
			rest = append(rest, s...)
		}
	}
	if len(list) > ipvs.MaxOwnedGroups {
		list = c.joinAlike(list)
	}
	for _, s := range list[min(len(list), ipvs.MaxOwnedGroups):] {
		rest = append(rest, s...)
	}
	if others := instancesOf(rest); moveApart(rest) {
		c.notes.add(Lost, others[0].Line, "vrrp_instance", "%s move apart in keepalived, but a group needs an address, and a table has at most %d groups. Here they all follow the active director, which must pass all that they track", instanceNames(others), ipvs.MaxOwnedGroups)
	} else if len(rest) > 0 {
		c.notes.add(Differs, others[0].Line, "vrrp_instance", "the default group, which the active director has, stands for %s, because a group needs an address, and a table has at most %d groups", instanceNames(others), ipvs.MaxOwnedGroups)
	}
	return list[:min(len(list), ipvs.MaxOwnedGroups)]
}

// joinAlike joins the shares that keepalived keeps on one host, to make room.
func (c *converter) joinAlike(shares []share) (list []share) {
	index := map[string]int{}
	for _, s := range shares {
		var needs []string
		for _, u := range s {
			needs = append(needs, u.needs())
		}
		key := strings.Join(slices.Compact(slices.Sorted(slices.Values(needs))), "\n")
		if at, known := index[key]; known {
			list[at] = append(list[at], s...)
		} else {
			index[key], list = len(list), append(list, s)
		}
	}
	if len(list) < len(shares) {
		c.notes.add(Differs, c.router.instances[0].Line, "vrrp_instance", "a table has at most %d groups, so instances that track the same and prefer the same host share a group, and move together", ipvs.MaxOwnedGroups)
	}
	return list
}

// groupName returns a valid name that is not taken yet, and takes it.
func groupName(written string, taken map[string]bool) string {
	base := cmp.Or(strings.Trim(strings.Map(func(r rune) rune {
		if ipvs.CheckGroupName(string(r)) != nil {
			return '-'
		}
		return r
	}, strings.ToLower(written)), "-."), "group")
	name := base[:min(len(base), ipvs.MaxName)]
	for n := 2; taken[name]; n++ {
		suffix := "-" + strconv.Itoa(n)
		name = base[:min(len(base), ipvs.MaxName-len(suffix))] + suffix
	}
	taken[name] = true
	return name
}

// noteGroups says what has become of the shares.
func (c *converter) noteGroups(shares []share) {
	var names []string
	for _, s := range shares {
		names = append(names, s[0].group)
		if s[0].group != strings.ToLower(s[0].name) {
			c.notes.add(Differs, s[0].instances[0].Line, "vrrp_instance", "the group of %q is named %s, because the name is not valid for a group, or is taken", s[0].name, s[0].group)
		}
	}
	at := c.router.instances[0].Line
	c.notes.add(Differs, at, "", "the instances move apart, so the table has a group for %s; see docs/groups.md. Take the table and all configurations from files whose imports have the same groups", some(names))
}

// noteMarks notes the persistent fwmark services, because the file does not say which addresses have their marks.
func (c *converter) noteMarks() {
	for _, s := range c.doc.Services {
		if s.Key.FWMark != 0 && s.Persistence.Timeout != 0 {
			c.notes.add(Todo, c.places[s.Key], "virtual_server", "check that the firewall gives this mark to the addresses of only one group; otherwise two owners may send a client to different servers")
		}
	}
}

// noteCheckSources notes the addresses of groups from which checks are sent.
func (c *converter) noteCheckSources() {
	for _, v := range c.router.tableVIPs() {
		if name := c.local.sources[v.prefix.Addr()]; name != "" && v.unit.group != "" {
			c.notes.add(Todo, v.at, "virtual_ipaddress", "checks are sent from %s (bindto), but the director that judges the servers may not own its group, so apply refuses the table. On each director, give %s in checks.sources an address of the host", v.prefix.Addr(), name)
		}
	}
}

// settleRepeats gives an address that several units list to the first by name.
func (c *converter) settleRepeats() {
	for _, again := range c.router.repeats {
		if v := &c.router.vips[c.router.vipIndex[again.prefix.Addr()]]; byName(again.unit, v.unit) < 0 {
			v.unit = again.unit
		}
	}
}

// noteRepeats notes the addresses that the file lists again.
func (c *converter) noteRepeats() {
	for _, again := range c.router.repeats {
		a := again.prefix.Addr()
		if v := c.router.vips[c.router.vipIndex[a]]; v.in.unit.group == again.unit.group {
			c.notes.add(Ignored, again.at, "virtual_ipaddress", "%s is in line %d already; the first one counts", a, v.at.Number)
		} else {
			c.notes.add(Lost, again.at, "virtual_ipaddress", "%s is in line %d too, so keepalived can put it on two hosts at once. Here it has one owner, that of the group %s", a, v.at.Number, cmp.Or(v.unit.group, slot.DefaultName))
		}
	}
}

// groupVIPs moves the addresses of groups from vips, which are those of tableVIPs, to the table's groups. It returns the others.
func (c *converter) groupVIPs(vips []ipvs.VIP) (rest []ipvs.VIP) {
	r := &c.router
	for n, v := range vips {
		if at := slices.IndexFunc(r.groups, func(g ipvs.Group) bool { return g.Name == r.vips[n].unit.group }); at >= 0 {
			r.groups[at].Add(v)
		} else {
			rest = append(rest, v)
		}
	}
	c.doc.Groups = append(c.doc.Groups, r.groups...)
	slices.SortFunc(c.doc.Groups, func(a, b ipvs.Group) int { return strings.Compare(a.Name, b.Name) })
	return rest
}

// whoHasVIPs begins a sentence about what the VIPs do not depend on.
func (r *router) whoHasVIPs() string {
	if r.apart {
		return "owner of a group has its VIPs"
	}
	return "active director has all VIPs"
}
