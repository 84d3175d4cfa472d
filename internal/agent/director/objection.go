package director

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/director/declared"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Objection returns an error if this director serves, and would have a new fault with the track of next. tried
// holds the faults of the entries that are new in next.
func (d *Director) Objection(next configs.Config, tried []fault.Fault) error {
	r := d.role.Get()
	now := d.eligibility(r)
	var served []string
	for _, g := range d.publishedGroups() {
		if g.State == api.GroupServing {
			served = append(served, g.Name)
		}
	}
	for id := range role.Owned(d.role, d.started+now.running).With(slot.Default, r.Active && now.bar() == nil).All() {
		served = append(served, r.Slots.Name(id))
	}
	then := eligibility{now: now.now, layout: now.layout, tracked: slices.Clone(tried)}
	then.followPrimary(&next, withOwn(now.tracks, &next))
	var fresh []string
	remedy := "correct that"
	for _, f := range then.tracked {
		isNew := func(group string) bool {
			return f.CountsFor(group) && !slices.ContainsFunc(now.tracked, func(o fault.Fault) bool {
				asSerious := o.Code == f.Code && o.Optional == f.Optional && (o.Required || !f.Required)
				return asSerious && o.Tracked == f.Tracked && o.Interface == f.Interface && o.CountsFor(group)
			})
		}
		if !f.Harmless() && slices.ContainsFunc(served, isNew) {
			fresh, remedy = append(fresh, sentence(f)), cmp.Or(f.Remedy, remedy)
			if f.OwnerOnly { // the hook that starts it may be in the same refused file
				remedy = "start the program here"
			}
		}
	}
	if len(fresh) == 0 {
		return nil
	}
	return fmt.Errorf("track: %s serves, and might lose its VIPs: %s; %s, or first move the VIPs with: ipvs-ha drain %[1]s", d.cfg.Node, strings.Join(fresh, "; "), remedy)
}

// withOwn returns all with the checks of cfg in place of this node's.
func withOwn(all tracked.Cluster, cfg *configs.Config) tracked.Cluster {
	return append(tracked.Cluster{declared.Own(cfg)}, all[1:]...)
}

// WouldBar reports whether other serves, and would be barred by the primary checks of next, because it lacks one. all is
// the result of Tracks.All.
func WouldBar(all tracked.Cluster, next configs.Config, other api.NodeStatus) bool {
	self := netip.AddrPortFrom(next.Cluster.Address, uint16(next.Cluster.Port)).String()
	if other.Address == self || other.Address == "" && other.Name == next.Node || other.Track == nil {
		return false
	}
	served := other.OwnedGroups()
	if other.Serving != nil {
		served = append(served, slot.DefaultName)
	}
	var theirs tracked.Director
	named := slices.DeleteFunc(slices.Clone(all[1:]), func(d tracked.Director) bool { return d.Name != other.Name })
	if len(named) == 1 && len(named[0].Checks) > 0 && len(other.Track) > 0 {
		theirs = named[0]
	} else { // the declaration may be a namesake's, or may not have arrived yet
		for _, t := range other.Track {
			theirs.Checks = append(theirs.Checks, tracked.Check{Name: t.Kind + " " + t.Name, Primary: t.Primary, Groups: t.Groups})
		}
	}
	return slices.ContainsFunc(served, func(group string) bool { return withOwn(all, &next).Bind(theirs, group).Lacks != "" })
}

// Unbound returns the groups of t that follow a primary, and would follow none with the checks of next.
func Unbound(all tracked.Cluster, next configs.Config, t ipvs.Table) (groups []string) {
	if len(t.VIPs()) > 0 {
		groups = append(groups, slot.DefaultName)
	}
	for _, g := range t.Groups() {
		groups = append(groups, g.Name)
	}
	then := withOwn(all, &next)
	return slices.DeleteFunc(groups, func(group string) bool { return !all.Follows(group) || then.Follows(group) })
}
