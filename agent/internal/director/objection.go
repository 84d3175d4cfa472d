package director

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/role"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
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
	d.applyPrimary(&then, &next)
	var fresh []string
	for _, f := range then.tracked {
		isNew := func(group string) bool {
			return f.CountsFor(group) && !slices.ContainsFunc(now.tracked, func(o fault.Fault) bool {
				return o.Code == f.Code && o.Optional == f.Optional && o.Tracked == f.Tracked && o.Interface == f.Interface && o.CountsFor(group)
			})
		}
		if !f.Harmless() && slices.ContainsFunc(served, isNew) {
			fresh = append(fresh, sentence(f))
		}
	}
	if len(fresh) == 0 {
		return nil
	}
	return fmt.Errorf("track: %s serves, and might lose its VIPs: %s; correct that, or first move the VIPs with: ipvs-ha drain %[1]s", d.cfg.Node, strings.Join(fresh, "; "))
}

// WouldBar reports whether other serves, and would be barred by the entries of next with "primary: true" because
// it lacks one; see followPrimary.
func WouldBar(next configs.Config, other api.NodeStatus) bool {
	if other.Name == next.Node || other.Track == nil {
		return false
	}
	served := other.OwnedGroups()
	if other.Serving != nil {
		served = append(served, slot.DefaultName)
	}
	served = slices.DeleteFunc(served, func(group string) bool {
		return slices.ContainsFunc(other.For(group).Track, func(t api.Tracked) bool { return t.Primary })
	})
	return slices.ContainsFunc(next.Track, func(t configs.Tracked) bool {
		return t.Primary && slices.ContainsFunc(served, fault.Subject{Groups: t.Groups}.CountsFor) &&
			!slices.ContainsFunc(other.Track, func(o api.Tracked) bool { return o.Kind+" "+o.Name == checkName(next, t) })
	})
}
