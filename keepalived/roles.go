package keepalived

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// unit is what moves as a whole in keepalived: a sync group, or an instance outside of one.
type unit struct {
	first   *instance
	name    string
	tracked []string // scripts, processes and files, with their options
}

// roles converts priorities and sync groups. All VIPs have one director here.
func (c *converter) roles(root *statement) {
	r := &c.router
	if len(r.instances) == 0 {
		return
	}
	units := c.units(root)
	first, apart := units[0], false
	for _, u := range units[1:] {
		apart = c.noteApart(first, u) || apart
	}
	if len(units) > 1 && !apart {
		c.notes.add(Differs, units[1].first.Line, "vrrp_instance", "%s can move alone in keepalived. Here all VIPs move together, as in a vrrp_sync_group", instanceNames(r.instances))
	}
	best := first.first
	for _, i := range r.instances {
		if !apart && i.priority > best.priority {
			best = i
		}
	}
	c.preempt(root, best)
}

// units returns the units in the order of their first instances.
func (c *converter) units(root *statement) (units []*unit) {
	of := map[string]*unit{} // by instance
	for _, i := range c.router.instances {
		of[i.Arg(1)] = nil
	}
	for _, g := range root.All("vrrp_sync_group") {
		u := &unit{name: g.Arg(1), tracked: trackedBy(g)}
		for _, list := range g.All("group") {
			for _, entry := range list.Body {
				entry.Done = true
				for _, name := range entry.Fields() {
					if other, known := of[name]; !known || other != nil {
						c.notes.add(Ignored, entry.Line, "group", "keepalived ignores %s, because there is no such vrrp_instance, or it is in a group already", name)
						continue
					}
					of[name] = u
				}
			}
		}
	}
	for _, i := range c.router.instances {
		u := cmp.Or(of[i.Arg(1)], &unit{name: i.Arg(1)})
		if u.first == nil {
			u.first = i
			units = append(units, u)
		}
		u.tracked = append(u.tracked, trackedBy(i.statement)...)
	}
	for _, u := range units {
		slices.Sort(u.tracked)
		u.tracked = slices.Compact(u.tracked)
	}
	return units
}

// trackedBy returns the conditions of an instance or a group. Interfaces do not count, because each
// instance has its own, and a host that lacks one is no use here for any VIP.
func trackedBy(s *statement) (list []string) {
	for _, inner := range s.Body {
		if slices.Contains([]string{"track_script", "track_process", "track_file", "track_bfd"}, inner.Keyword()) {
			for _, entry := range inner.Body {
				list = append(list, strings.TrimSpace(entry.Keyword()+" "+entry.Peek()))
			}
		}
	}
	return list
}

// noteApart adds a note, and returns true, if the file wants a and b on different hosts at times.
func (c *converter) noteApart(a, b *unit) bool {
	const remedy = "Here one director has all VIPs, and the others are standby; VIPs that must move apart need hosts and a cluster of their own"
	x, y := a.first, b.first
	differ := !slices.Equal(a.tracked, b.tracked)
	if differ {
		c.notes.add(Lost, y.Line, "vrrp_instance", "%s tracks %s, and %s tracks %s, so they move apart. The agents' configuration merges these: a director must pass all of them at once. %s", a.name, some(a.tracked), b.name, some(b.tracked), remedy)
	}
	// Two families need two instances even if they belong together, so there only the state is a sign.
	opposite := x.master != y.master || x.priority != y.priority && x.family == y.family
	if opposite {
		c.notes.add(Lost, y.Line, "vrrp_instance", "%s and %s can prefer different hosts. %s", x.rank(), y.rank(), remedy)
	}
	return differ || opposite
}

func (i *instance) rank() string {
	return fmt.Sprintf("%s (%s, priority %d)", i.Arg(1), map[bool]string{true: "MASTER", false: "BACKUP"}[i.master], i.priority)
}

// some returns the first few of names as text.
func some(names []string) string {
	if len(names) > 4 {
		return strings.Join(names[:3], ", ") + " and the others"
	}
	return cmp.Or(joinWords(names), "nothing")
}

func instanceNames(list []*instance) string {
	var names []string
	for _, i := range list {
		names = append(names, i.Arg(1))
	}
	return some(names)
}
