package keepalived

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// unit is what moves as a whole in keepalived: a sync group, or an instance outside of one.
type unit struct {
	instances []*instance // in the order of the file
	lead      *instance   // see leadOf
	name      string
	tracked   []string // scripts, processes and files, with their options
	side      side
	group     string // of the table; empty: the default group
}

// leadOf returns the instance whose state and priority count for a unit. The order of the blocks does not matter,
// and units that have both families are compared in the same one.
func leadOf(instances []*instance) *instance {
	rank := func(i *instance) int { return points(2, i.master) + points(1, i.family == ipvs.IPv4) }
	return slices.MaxFunc(instances, func(a, b *instance) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.priority, b.priority), strings.Compare(b.Arg(1), a.Arg(1)))
	})
}

// A side says which host a unit prefers.
type side int

const (
	otherHost side = iota - 1
	anyHost        // the file does not tell
	thisHost
)

// readUnits finds the units, in the order of their first instances.
func (c *converter) readUnits(root *statement) {
	r := &c.router
	named := map[string]*instance{}
	for _, i := range r.instances {
		named[i.Arg(1)] = i
	}
	r.syncGroups = map[*statement]*unit{}
	for _, g := range root.All("vrrp_sync_group") {
		u := &unit{name: g.Arg(1), tracked: trackedBy(g)}
		r.syncGroups[g] = u
		for _, list := range g.All("group") {
			for _, entry := range list.Body {
				entry.Done = true
				for _, name := range entry.Fields() {
					if i := named[name]; i == nil || i.unit != nil {
						c.notes.add(Ignored, entry.Line, "group", "keepalived ignores %s, because there is no such vrrp_instance, or it is in a group already", name)
					} else {
						i.unit = u
					}
				}
			}
		}
	}
	for _, i := range r.instances {
		u := cmp.Or(i.unit, &unit{name: i.Arg(1)})
		if len(u.instances) == 0 {
			r.units = append(r.units, u)
		}
		i.unit, u.instances, u.tracked = u, append(u.instances, i), append(u.tracked, trackedBy(i.statement)...)
	}
	for _, u := range r.units {
		slices.Sort(u.tracked)
		u.tracked, u.lead = slices.Compact(u.tracked), leadOf(u.instances)
	}
	takeSides(r.units)
	r.apart = moveApart(r.units)
}

// trackedBy returns the conditions of an instance or a group. Interfaces do not count, because each
// instance has its own, which is no sign that it belongs on another host.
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

// takeSides guesses which host each unit prefers. A file lacks the other host's priorities, so only a difference
// between its own units tells anything: the other file then has the opposite one, and leads to the same result.
func takeSides(units []*unit) {
	// Two families need two instances even if they belong together, so between them only the state is a sign.
	low, high, states := map[ipvs.Family]int64{}, map[ipvs.Family]int64{}, map[bool]bool{}
	for _, u := range units {
		i := u.lead
		low[i.family], high[i.family] = min(cmp.Or(low[i.family], i.priority), i.priority), max(high[i.family], i.priority)
		states[i.master] = true
	}
	for _, u := range units {
		switch i := u.lead; {
		case len(states) == 1:
			u.side = side(cmp.Compare(2*i.priority, low[i.family]+high[i.family]))
		case i.master:
			u.side = thisHost
		default:
			u.side = otherHost
		}
	}
}

// needs is the same for units that keepalived keeps on one host.
func (u *unit) needs() string { return fmt.Sprintf("%d %q", u.side, u.tracked) }

// moveApart reports whether the file wants some of the units on different hosts at times.
func moveApart(units []*unit) bool {
	return slices.ContainsFunc(units, func(u *unit) bool { return u.side != units[0].side || !slices.Equal(u.tracked, units[0].tracked) })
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

// instancesOf returns the instances of the units, in the order of the file.
func instancesOf(units []*unit) (list []*instance) {
	for _, u := range units {
		list = append(list, u.instances...)
	}
	slices.SortStableFunc(list, func(a, b *instance) int { return cmp.Compare(a.Order, b.Order) })
	return list
}

func instanceNames(list []*instance) string {
	var names []string
	for _, i := range list {
		names = append(names, i.Arg(1))
	}
	return some(names)
}
