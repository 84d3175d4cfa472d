package impact

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// VIPs returns the addresses that only one of the tables has, and those that enter or leave the groups, and the groups
// that differ, or nil if there are none.
func VIPs(before, after ipvs.Table) *api.VIPChange {
	if before.SameVIPs(after) {
		return nil
	}
	had, has := before.AllVIPs(), after.AllVIPs()
	c := api.VIPChange{Added: missing(has, had), Removed: missing(had, has), Groups: groupChanges(before.Groups(), after.Groups())}
	for _, v := range has {
		a := v.Prefix.Addr()
		_, stays := find(had, a)
		switch was, is := before.GroupOf(a), after.GroupOf(a); {
		case !stays:
		case ownerOf(before, a) != ownerOf(after, a):
			c.Regrouped = append(c.Regrouped, a)
		case was == nil && is != nil:
			c.Grouped = append(c.Grouped, a)
		case was != nil && is == nil:
			c.Ungrouped = append(c.Ungrouped, a)
		}
	}
	if len(c.Added)+len(c.Removed)+len(c.Grouped)+len(c.Ungrouped)+len(c.Groups) == 0 {
		return nil
	}
	return &c
}

func missing(these, in []ipvs.VIP) (list []netip.Addr) {
	for _, v := range these {
		if _, found := find(in, v.Prefix.Addr()); !found {
			list = append(list, v.Prefix.Addr())
		}
	}
	return list
}

// find searches a result of ipvs.Table.VIPs or AllVIPs.
func find(vips []ipvs.VIP, a netip.Addr) (int, bool) {
	return slices.BinarySearchFunc(vips, a, func(v ipvs.VIP, a netip.Addr) int { return v.Prefix.Addr().Compare(a) })
}

// Describe returns a text such as "VIP 10.9.0.100 removed", and "" for nil.
func Describe(c *api.VIPChange) string {
	var parts []string
	if c != nil && len(c.Groups) > 0 {
		parts = append(parts, describeGroups(c.Groups))
	}
	if c != nil && len(c.Removed) > 0 {
		parts = append(parts, named("VIP", c.Removed)+" removed")
	}
	if c != nil && len(c.Added) > 0 {
		parts = append(parts, named("VIP", c.Added)+" added")
	}
	if c != nil && len(c.Grouped) > 0 {
		parts = append(parts, named("VIP", c.Grouped)+" moved from the active director to an anycast group")
	}
	if c != nil && len(c.Ungrouped) > 0 {
		parts = append(parts, named("VIP", c.Ungrouped)+" moved from an anycast group to the active director")
	}
	if c != nil && len(c.Regrouped) > 0 {
		parts = append(parts, named("VIP", c.Regrouped)+" moved to another group")
	}
	return strings.Join(parts, ", ")
}

// Threatened returns a line for a refusal that names the VIPs it has saved.
func Threatened(vips []netip.Addr) string { return "that would remove " + named("the VIP", vips) }

// Deletions are what a new table takes away from clients.
type Deletions struct {
	Services int          // see ipvs.Losses
	VIPs     []netip.Addr // without a service; any other VIP counts through its services
	Used     []netip.Addr // those other VIPs

	bare  int  // VIPs without a service before the change
	keeps bool // the new table has a VIP
}

// Deleted returns what after takes away. It visits all services.
func Deleted(before, after ipvs.Table) Deletions {
	d := Deletions{Services: before.Losses(after).Total()}
	if c := VIPs(before, after); c != nil {
		used := serviceAddresses(before)
		for _, v := range before.AllVIPs() {
			if !used[v.Prefix.Addr()] {
				d.bare++
			}
		}
		d.keeps = len(after.AllVIPs()) > 0
		for _, a := range c.Removed {
			if used[a] {
				d.Used = append(d.Used, a)
			} else {
				d.VIPs = append(d.VIPs, a)
			}
		}
	}
	return d
}

func serviceAddresses(t ipvs.Table) map[netip.Addr]bool {
	used := map[netip.Addr]bool{}
	for s := range t.Services() {
		used[s.Key.Addr] = true
	}
	return used
}

// Total returns the number that --allow-deletes must cover.
func (d Deletions) Total() int { return d.Services + len(d.VIPs) }

// DefaultLimit returns the limit for the new table next, whose author has set none. A table of VIPs alone is no empty one,
// unless it has just lost its services.
func (d Deletions) DefaultLimit(next ipvs.Document) fsm.LossLimit {
	if d.Services == 0 && d.keeps {
		return fsm.UsualLossLimit()
	}
	return fsm.DefaultLossLimit(next)
}

// Exceed reports whether d is too much for a command that may change that many services. A VIP without a service counts as
// one, but allows the loss of no further services.
func (d Deletions) Exceed(limit fsm.LossLimit, services int) bool {
	exceeds := func(lost, of int) bool { return lost > limit.Services && lost*100 > limit.Percent*of }
	return exceeds(d.Services, services) || exceeds(d.Total(), services+d.bare)
}

// Of returns a text such as "2 of 3 services and the VIP 10.9.0.1".
func (d Deletions) Of(services int) string {
	var parts []string
	if d.Services > 0 {
		parts = append(parts, fmt.Sprintf("%d of %d services", d.Services, services))
		if len(d.Used) > 0 {
			parts[0] += " (with " + named("the VIP", d.Used) + ")"
		}
	}
	if len(d.VIPs) > 0 {
		parts = append(parts, named("the VIP", d.VIPs))
	}
	return strings.Join(parts, " and ")
}
