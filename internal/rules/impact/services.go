package impact

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// State is the operator's table with its verdicts and drains. fsm.State implements it.
type State interface {
	Table() ipvs.Table
	Effective() ipvs.Effective
}

// TableOnly is a State whose verdicts and drains are not known.
type TableOnly ipvs.Table

// Table implements State.
func (t TableOnly) Table() ipvs.Table { return ipvs.Table(t) }

// Effective implements State.
func (TableOnly) Effective() ipvs.Effective { return ipvs.Effective{} }

// merged returns the table of s with the deleted servers that the kernels still have.
func merged(s State) ipvs.Table {
	if known := s.Effective().Merged(); known.Len() > 0 {
		return known
	}
	return s.Table()
}

// Of returns the part of a plan that needs no answer from the directors. It warns only of what the change makes worse.
func Of(before, after State) api.Plan { return (*Index)(nil).Of(before, after) }

// Of is the function Of for a caller that judges many changes of one table.
func (x *Index) Of(before, after State) api.Plan {
	old, next := before.Table(), after.Table()
	plan := api.Plan{VIPs: VIPs(old, next)}
	var listed []ipvs.VIP
	var w warnings
	compare := func(have, want *ipvs.Service) {
		unserved := false
		if have != nil {
			if now := supplyOf(want, after.Effective()); now < supplyOf(have, before.Effective()) {
				w.add(want.Key, api.Warning{Code: NoServer, Message: shortages[now]})
			}
			if text := oddForward(have, want); text != "" {
				w.add(want.Key, api.Warning{Code: MixedForward, Message: text})
			}
			if text := oddPort(have, want); text != "" {
				w.add(want.Key, api.Warning{Code: MixedPort, Message: text})
			}
			if text := otherSource(have, want); text != "" {
				w.add(want.Key, api.Warning{Code: NewSource, Message: text})
			}
			for _, text := range droppedSettings(have, want) {
				w.add(want.Key, api.Warning{Code: DropsSettings, Message: text})
			}
			if plan.VIPs != nil {
				_, unserved = slices.BinarySearchFunc(plan.VIPs.Removed, want.Key.Addr, netip.Addr.Compare)
			}
		} else if next.ListsVIPs() && want.Key.FWMark == 0 && !bool(want.NoVIP) {
			if listed == nil {
				listed = next.AllVIPs()
			}
			_, found := find(listed, want.Key.Addr)
			unserved = !found && len(listed) > 0 // an empty list leaves all addresses to another program
		}
		for _, c := range newConflicts(old, next, have, want) {
			w.add(want.Key, c.warning())
		}
		if dependsOnOrder(next, want) && !dependsOnOrder(old, have) {
			w.add(want.Key, api.Warning{Code: Reshuffles, Message: reshufflesInMove})
		}
		if unserved {
			w.add(want.Key, api.Warning{Code: NoVIP, Message: "no director takes the address, because it is not among the table's vips; add it with ipvs-ha vip add, unless another program provides it"})
		}
	}
	edited := next.EditedLists(old)
	formers := formerLists(old, edited)
	if plan.VIPs != nil && len(plan.VIPs.Removed) > 0 || !old.Checks().Equal(next.Checks()) || old.Sync().Disabled != next.Sync().Disabled ||
		!slices.Equal(before.Effective().Drains().List(), after.Effective().Drains().List()) {
		for want := range next.Services() { // unchanged services may suffer too
			compare(cmp.Or(old.Service(want.Key), formers[want.Key]), want)
		}
	} else {
		for have, want := range ipvs.Unshared(old, next) {
			if want != nil {
				compare(cmp.Or(have, formers[want.Key]), want)
			}
		}
	}
	// A deleted server can be part of a conflict until its delay ends.
	oldMerged, nextMerged := merged(before), merged(after)
	near := x.around(oldMerged, nextMerged)
	warnOfHeldSources(&w, oldMerged, nextMerged, near, formers)
	warnOfSharedPorts(&w, oldMerged, nextMerged, near)
	warnOfLostConnections(&w, old, next, edited)
	plan.Warnings = append(w.list("service"), oddChecks(old.Checks(), next.Checks())...)
	plan.Warnings = append(lostRoutes(old, next), plan.Warnings...)
	plan.Warnings = append(plan.Warnings, addedDrained(old, next, after.Effective().Drains())...)
	if had, has := localNames(before), localNames(after); !slices.Equal(had, has) {
		plan.Warnings = slices.Concat(plan.Warnings, sharedNames(had.Following(old, next, nil), has), passedNames(had, has, next))
	}
	plan.Warnings = append(plan.Warnings, sizeWithoutAgent(before, after)...)
	plan.Warnings = append(plan.Warnings, oddSync(old, next)...)
	plan.Warnings = append(plan.Warnings, oddAnycast(old, next)...)
	plan.Warnings = append(plan.Warnings, oddReplies(oldMerged, nextMerged, near)...)
	plan.Warnings = append(plan.Warnings, hostWide(old, next)...)
	return plan
}

// supply is the best kind of server that gets new connections.
type supply int

const (
	nothing supply = iota
	failing
	diluted
	backups
	healthy
)

var shortages = map[supply]string{
	nothing: "the change leaves no healthy server, so new connections fail",
	failing: "the change leaves no healthy server, so new connections go to servers that fail their checks",
	diluted: "the change leaves so few healthy servers that health.fail_open sends new connections to the failed ones too",
	backups: "the change leaves no healthy server except backups",
}

func supplyOf(s *ipvs.Service, e ipvs.Effective) supply {
	switch standing := s.Standing(e.Verdicts().Of(s.Key), e.Drains()); {
	case standing.Healthy > 0 && standing.Ignored:
		return diluted
	case standing.Healthy > 0:
		return healthy
	case standing.Backups:
		return backups
	case standing.Ignored:
		return failing
	}
	return nothing
}

// oddForward describes a destination that departs from the only forwarding method of have, or returns "".
func oddForward(have, want *ipvs.Service) string {
	if len(have.Destinations) == 0 {
		return ""
	}
	usual := have.Destinations[0].Forward
	same := func(d ipvs.Destination) bool { return d.Forward == usual }
	differs := func(d ipvs.Destination) bool { return !same(d) }
	i := slices.IndexFunc(want.Destinations, differs)
	if i < 0 || slices.ContainsFunc(have.Destinations, differs) || !slices.ContainsFunc(want.Destinations, same) {
		return ""
	}
	d := want.Destinations[i]
	return fmt.Sprintf("%s uses %s, but the other servers use %s; if that is a mistake, set its forward to %s", d.Addr, d.Forward, usual, usual)
}

// oddPort describes a new destination whose port no regular server of have uses, or returns "". Servers that each have
// their own port, or that all move to another, are no mistake, unless they get the default: the port of the service.
func oddPort(have, want *ipvs.Service) string {
	if have == want {
		return ""
	}
	first := slices.IndexFunc(have.Destinations, func(d ipvs.Destination) bool { return !d.Backup })
	if first < 0 {
		return ""
	}
	// A backup is often another program, so its port says nothing about a regular server's.
	used, ofBackups := map[uint16]bool{}, map[uint16]bool{}
	for _, d := range have.Destinations {
		if d.Backup {
			ofBackups[d.Addr.Port()] = true
		} else {
			used[d.Addr.Port()] = true
		}
	}
	hasUsualPort := len(used) == 1 && slices.ContainsFunc(want.Destinations, func(d ipvs.Destination) bool { return used[d.Addr.Port()] })
	for _, d := range want.Destinations {
		port := d.Addr.Port()
		if used[port] || d.Backup && ofBackups[port] {
			continue
		}
		_, existed := have.Destination(d.Addr)
		mayBeForgotten := port == want.Key.Port && masq(d)
		if !existed && (hasUsualPort || mayBeForgotten) {
			likely := netip.AddrPortFrom(d.Addr.Addr(), have.Destinations[first].Addr.Port())
			return fmt.Sprintf("%s uses a port that no regular server of the service had before; if that is a mistake, delete it, and add it with its port, such as %s", d.Addr, likely)
		}
	}
	return ""
}
