package impact

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// namedGroups is the number of groups that the text of a change names.
const namedGroups = 3

// groupChanges lists the groups that differ.
func groupChanges(before, after ipvs.Groups) (list []api.GroupChange) {
	former := map[string]ipvs.Group{}
	for _, g := range before {
		former[g.Name] = g
	}
	for _, g := range after {
		if was, found := former[g.Name]; !found {
			list = append(list, api.GroupChange{Name: g.Name, Change: "added"})
		} else if !was.Equal(g) {
			list = append(list, api.GroupChange{Name: g.Name, Change: "changed (" + groupDetails(was, g) + ")"})
		}
		delete(former, g.Name)
	}
	for name := range former {
		list = append(list, api.GroupChange{Name: name, Change: "removed"})
	}
	slices.SortFunc(list, func(a, b api.GroupChange) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// groupDetails names the new values of a group's keys, and the addresses that it gains and loses.
func groupDetails(was, is ipvs.Group) string {
	var parts []string
	if was.Everywhere != is.Everywhere {
		parts = append(parts, fmt.Sprint("everywhere: ", is.Everywhere))
	}
	if !slices.Equal(was.Prefer, is.Prefer) {
		parts = append(parts, "prefer: ["+strings.Join(is.Prefer, ", ")+"]")
	}
	if was.Failback != is.Failback {
		parts = append(parts, "failback: "+map[bool]string{false: is.Failback.String(), true: "off"}[is.Failback == 0])
	}
	if was.ServeOne != is.ServeOne {
		parts = append(parts, map[bool]string{false: "serve: all", true: "serve: one"}[is.ServeOne])
	}
	if was.NoFallback != is.NoFallback {
		parts = append(parts, map[bool]string{false: "fallback: best", true: "fallback: none"}[is.NoFallback])
	}
	if gained := without(is.VIPs, was.VIPs); len(gained) > 0 {
		parts = append(parts, "gains "+named("VIP", gained))
	}
	if lost := without(was.VIPs, is.VIPs); len(lost) > 0 {
		parts = append(parts, "loses "+named("VIP", lost))
	}
	var altered []netip.Addr
	had := was.Detailed()
	for _, v := range is.Detailed() {
		if i, found := find(had, v.Prefix.Addr()); found && had[i] != v {
			altered = append(altered, v.Prefix.Addr())
		}
	}
	if len(altered) > 0 {
		parts = append(parts, "settings of "+named("VIP", altered))
	}
	return strings.Join(parts, ", ")
}

func without(these, sorted []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(these), func(a netip.Addr) bool {
		_, found := slices.BinarySearchFunc(sorted, a, netip.Addr.Compare)
		return found
	})
}

func describeGroups(list []api.GroupChange) string {
	names := shorten.Names(list, namedGroups, func(g api.GroupChange) string { return "group " + g.Name + " " + g.Change })
	return shorten.List(names, len(list), ", ")
}
