package impact

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// OfTracking warns of the addresses that a change takes from tracked checks, which know their groups only by name. The
// change is blocked if a primary check loses its group, and a replica could then serve that group's address.
func OfTracking(before, after ipvs.Table, directors tracked.Cluster) []api.Warning {
	directors = slices.DeleteFunc(slices.Clone(directors), func(d tracked.Director) bool { return len(d.Checks) == 0 }) // such as a witness
	if len(directors) == 0 || before.SameVIPs(after) {
		return nil
	}
	type move struct{ from, to string }
	var w warnings
	had, causes := before.AllVIPs(), map[move][]api.Warning{}
	for _, v := range after.AllVIPs() {
		a := v.Prefix.Addr()
		m := move{to: after.GroupName(a)}
		if _, found := find(had, a); found {
			m.from = before.GroupName(a)
		}
		if _, known := causes[m]; !known && m.from == "" {
			causes[m] = unclaimed(m.to, after, directors)
		} else if !known && m.from != m.to {
			causes[m] = untracked(m.from, m.to, !hasGroup(after, m.from), directors)
		}
		for _, cause := range causes[m] {
			w.add(a, cause)
		}
	}
	return w.list("VIP")
}

// untracked returns the warnings about an address that changes groups. gone means that its former group ends.
func untracked(from, to string, gone bool, directors tracked.Cluster) (list []api.Warning) {
	var left, barred []string
	for _, d := range directors {
		was, is := directors.Bind(d, from), directors.Bind(d, to)
		if is.Lacks != "" {
			if was.Lacks == "" {
				barred = append(barred, d.Name)
			}
			continue
		}
		lost := was.Lacks
		for i, c := range d.Checks {
			kept := slices.ContainsFunc(is.Checks, func(j int) bool { return c.Same(d.Checks[j]) })
			if slices.Contains(was.Checks, i) && !kept {
				lost = c.Name
			} else if c.Covers(from) && !slices.ContainsFunc(d.Checks, func(o tracked.Check) bool { return o.Covers(to) && o.Same(c) }) && !kept && !slices.Contains(left, c.Name) {
				left = append(left, c.Name)
			}
		}
		if lost != "" && list == nil {
			list = append(list, api.Warning{Code: LostPrimary, Blocks: gone, Message: fmt.Sprintf(
				"a replica could serve the address, because the primary check %s on %s counts for group %s, but not for group %s; first add %[4]s to the groups of that check on every director, and reload",
				lost, cmp.Or(was.By, d.Name), from, to)})
		}
	}
	if left != nil {
		list = append(list, api.Warning{Code: LostCheck, Message: fmt.Sprintf(
			"in group %s, the address does not follow the tracked %s, as it does in group %s; to keep that, add %[1]s to groups under track, and reload", to, named("check", left), from)})
	}
	if barred != nil {
		list = append(list, api.Warning{Code: FewDirectors, Message: fmt.Sprintf("the primary check of group %s is missing on %s, where the address is then never served; add it there, and reload", to, named("director", barred))})
	}
	return list
}

// unclaimed warns of a new address that follows no primary, while a primary check has none of its groups. An old backup in
// a rebuilt cluster looks like that.
func unclaimed(to string, t ipvs.Table, directors tracked.Cluster) []api.Warning {
	for _, d := range directors {
		for _, c := range d.Checks {
			if names := c.Groups.List(); c.Primary && names != nil && !directors.Follows(to) && !slices.ContainsFunc(names, func(name string) bool { return hasGroup(t, name) }) {
				return []api.Warning{{Code: LostPrimary, Message: fmt.Sprintf(
					"a replica may serve the address, because the primary check %s on %s counts only for %s, which the table lacks; if the address is the primary's, put it there",
					c.Name, d.Name, named("group", names))}}
			}
		}
	}
	return nil
}

func hasGroup(t ipvs.Table, name string) bool {
	return name == slot.DefaultName || slices.ContainsFunc(t.Groups(), func(g ipvs.Group) bool { return g.Name == name })
}
