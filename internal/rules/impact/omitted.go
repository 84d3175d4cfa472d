package impact

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// omissions are what a table file takes away only because it lacks a whole key.
type omissions struct {
	groups []name
	vips   []netip.Addr
	// stripped stay VIPs through their services, but lose their routes, rules or network.
	stripped []netip.Addr
	// dissolved counts the groups whose addresses all stay VIPs.
	dissolved int
}

// omitted returns what file takes away by turning before into after.
func omitted(before, after ipvs.Table, file ipvs.Document) (o omissions) {
	// A file for a part of the table keeps the settings that it lacks, so the tables decide.
	dropsGroups := file.Groups == nil && len(before.Groups()) > 0 && len(after.Groups()) == 0
	dropsList := file.VIPs == nil && before.ListsVIPs() && !after.ListsVIPs()
	if !dropsGroups && !dropsList {
		return o
	}

	has := after.AllVIPs()
	isGone := func(a netip.Addr) bool {
		_, found := find(has, a)
		return !found
	}

	if dropsGroups {
		for _, g := range before.Groups() {
			o.groups = append(o.groups, name(g.Name))
			if !slices.ContainsFunc(g.VIPs, isGone) {
				o.dissolved++
			}
		}
	}

	if dropsList {
		wasUsed, isUsed := usedAddresses(before), usedAddresses(after)
		for _, v := range before.VIPs() {
			a := v.Prefix.Addr()
			leavesWithServices := wasUsed[a] && !isUsed[a]
			hasSettings := v.Network != "" || !v.Routes.IsZero() || !v.Rules.IsZero()
			switch {
			case isGone(a) && !leavesWithServices:
				o.vips = append(o.vips, a)
			case !isGone(a) && hasSettings && after.GroupOf(a) == nil:
				o.stripped = append(o.stripped, a)
			}
		}
	}
	return o
}

// usedAddresses returns the addresses of the services, and those of their source NAT.
func usedAddresses(t ipvs.Table) map[netip.Addr]bool {
	used := serviceAddresses(t)
	pools := map[ipvs.SNAT]bool{}
	for s := range t.Services() {
		if !pools[s.SNAT] {
			pools[s.SNAT] = true
			for _, a := range s.SourceAddresses() {
				used[a] = true
			}
		}
	}
	return used
}

// MissingKeys names what file, which turns before into after, removes only because it lacks the key vips or groups.
func MissingKeys(before, after ipvs.Table, file ipvs.Document) (list []api.Warning) {
	add := func(key, lost string) {
		list = append(list, api.Warning{Code: MissingKey, Message: fmt.Sprintf(
			"the file lacks the key %s, so it would remove %s; to keep that, copy the key from the output of ipvs-ha get", key, lost)})
	}

	o := omitted(before, after, file)
	if len(o.vips) > 0 {
		add("vips", named("the VIP", o.vips))
	}
	if len(o.stripped) > 0 {
		add("vips", "the routes, rules and network of "+named("the VIP", o.stripped))
	}
	if len(o.groups) > 0 {
		add("groups", named("the group", o.groups))
	}
	return list
}

// Allowance returns a value of --allow-deletes that covers all that file takes away by turning before into after. Beyond
// Deletions.Total, it counts what loses only a part: a port list, a group whose VIPs stay, and a VIP without its routes.
func Allowance(before, after ipvs.Table, file ipvs.Document) int {
	o := omitted(before, after, file)
	n := Deleted(before, after).Total() + o.dissolved + len(o.stripped)
	for _, c := range Cutoffs(before, after) {
		if c.stays {
			n++
		}
	}
	return n
}

// NeedsAllowance returns the refusal of a table file with those warnings.
func NeedsAllowance(warnings []api.Warning, allowance int) error {
	text := shorten.Join(warnings, "\n", func(w api.Warning) string { return w.Message })
	return api.NewProblem(api.Refused, text+"\nnothing was changed; "+AllowanceHint(allowance))
}

// AllowanceHint ends the refusal of NeedsAllowance.
func AllowanceHint(allowance int) string {
	return fmt.Sprintf("if that is intended, add --allow-deletes %d (API: allow_deletes=%[1]d)", allowance)
}
