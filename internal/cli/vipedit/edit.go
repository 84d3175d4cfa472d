// Package vipedit adds and deletes single virtual addresses of a table.
package vipedit

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Request adds an address, or changes one that exists. Fields that are not set keep their value.
type Request struct {
	Address netip.Addr
	Bits    int     // the prefix length; 0: not set
	Network *string // empty: the nodes' vip.interface
	Label   *string
	Group   *string // empty: the active director holds the address

	// These concern Group, which must be set.
	OneOwner bool // a new group has one owner, and an existing one must have
	Prefer   *[]string
	Failback *ipvs.Duration
}

// Add returns the changes that give t these VIPs. It keeps all other VIPs, including those that follow from services.
func Add(t ipvs.Table, requests ...Request) ([]ipvs.Change, error) {
	d := draftOf(t)
	for _, r := range requests {
		v, group := d.take(r.Address)
		if r.Bits != 0 {
			v.Prefix = netip.PrefixFrom(r.Address, r.Bits)
		}
		set(&v.Network, r.Network)
		set(&v.Label, r.Label)
		set(&group, r.Group)
		if err := d.put(v, group, r); err != nil {
			return nil, fmt.Errorf("VIP %s: %w", r.Address, err)
		}
	}
	return d.changes(t)
}

// AddInferring is Add for requests with one Group. If that is new and cannot be an anycast group, it gets one owner.
// refused reports whether the directors would refuse the addresses; inferred means that this has decided.
func AddInferring(t ipvs.Table, requests []Request, refused func([]ipvs.Change) bool) (changes []ipvs.Change, inferred bool, err error) {
	changes, err = Add(t, requests...)
	if r := requests[0]; r.OneOwner || r.Group == nil || *r.Group == "" || slices.ContainsFunc(t.Groups(), func(g ipvs.Group) bool { return g.Name == *r.Group }) {
		return changes, false, err
	}
	requests = slices.Clone(requests)
	requests[0].OneOwner = true // it creates the group
	if owned, ownedErr := Add(t, requests...); err != nil || ownedErr == nil && refused(changes) && !refused(owned) {
		return owned, err == nil, ownedErr
	}
	return changes, false, nil
}

// ForService returns the addresses of s and of its source NAT that are not VIPs of t, and the changes that add them
// when s is written too. With vips: auto, s itself does that, and the table stays auto.
func ForService(t ipvs.Table, s *ipvs.Service) (changes []ipvs.Change, added []netip.Addr, err error) {
	added = append(s.SNAT.Addresses(), s.Key.Addr)
	slices.SortFunc(added, netip.Addr.Compare)
	vips := t.AllVIPs()
	added = slices.DeleteFunc(slices.Compact(added), func(a netip.Addr) bool {
		return slices.ContainsFunc(vips, func(v ipvs.VIP) bool { return v.Prefix.Addr() == a })
	})
	// The addresses of source NAT must move with that of the service.
	group := ""
	if g := t.GroupOf(s.Key.Addr); g != nil {
		group = g.Name
	}
	if len(added) == 0 || group == "" && !t.ListsVIPs() {
		return nil, added, nil
	}
	var requests []Request
	for _, a := range added {
		requests = append(requests, Request{Address: a, Group: &group})
	}
	changes, err = Add(t, requests...)
	return changes, added, err
}

func set[T any](to, value *T) {
	if value != nil {
		*to = *value
	}
}

// Delete returns the changes that take these VIPs out of t. A group goes with its last address.
func Delete(t ipvs.Table, addresses ...netip.Addr) ([]ipvs.Change, error) {
	d := draftOf(t)
	for _, a := range addresses {
		d.take(a)
	}
	return d.changes(t)
}

// A draft has the VIPs that a table is to get.
type draft struct {
	list   []ipvs.VIP
	groups ipvs.Groups
}

func draftOf(t ipvs.Table) *draft {
	d := &draft{list: t.VIPs(), groups: slices.Clone(t.Groups())}
	for i := range d.groups {
		g := &d.groups[i]
		g.VIPs, g.Details = slices.Clone(g.VIPs), slices.Clone(g.Details)
	}
	return d
}

func byAddress(a, b ipvs.VIP) int { return a.Prefix.Addr().Compare(b.Prefix.Addr()) }

// take removes an address, and returns the settings and the group that it had.
func (d *draft) take(a netip.Addr) (v ipvs.VIP, group string) {
	v.Prefix = netip.PrefixFrom(a, a.BitLen())
	if i := slices.IndexFunc(d.list, func(v ipvs.VIP) bool { return v.Prefix.Addr() == a }); i >= 0 {
		v = d.list[i]
		d.list = slices.Delete(d.list, i, i+1)
	}
	for i, g := range d.groups {
		if at := slices.Index(g.VIPs, a); at >= 0 {
			v, group = g.Detailed()[at], g.Name
			d.groups[i].VIPs = slices.Delete(g.VIPs, at, at+1)
			d.groups[i].Details = slices.DeleteFunc(g.Details, func(o ipvs.VIP) bool { return o == v })
		}
	}
	return v, group
}

// put adds v to a group, which it creates if necessary, or to the list.
func (d *draft) put(v ipvs.VIP, group string, r Request) error {
	if group == "" {
		d.list = append(d.list, v)
		return nil
	}
	i := slices.IndexFunc(d.groups, func(g ipvs.Group) bool { return g.Name == group })
	if i < 0 {
		i, d.groups = len(d.groups), append(d.groups, ipvs.Group{Name: group, Everywhere: !r.OneOwner})
	}
	g := &d.groups[i]
	switch {
	case !g.Everywhere:
	case r.OneOwner:
		return fmt.Errorf("%s is an anycast group, and keeps its kind; leave out --one-owner, or choose another name, or change the group with ipvs-ha edit", group)
	case r.Prefer != nil || r.Failback != nil:
		return fmt.Errorf("--prefer and --failback are not for the anycast group %s; leave them out, or choose another group", group)
	case !v.Plain():
		return fmt.Errorf("an address of the anycast group %s cannot have a prefix length, network, label, routes or rules", group)
	}
	set(&g.Prefer, r.Prefer)
	set(&g.Failback, r.Failback)
	g.Add(v)
	slices.SortFunc(g.VIPs, netip.Addr.Compare)
	slices.SortFunc(g.Details, byAddress)
	return nil
}

// changes returns what turns t into the draft. There is always a change, though it may have no effect.
func (d *draft) changes(t ipvs.Table) ([]ipvs.Change, error) {
	auto := ipvs.Change{Op: ipvs.SetVIPs, VIPs: &ipvs.VIPs{}}
	changes := []ipvs.Change{auto}
	if groups := slices.DeleteFunc(d.groups, func(g ipvs.Group) bool { return len(g.VIPs) == 0 }); !groups.Equal(t.Groups()) {
		changes = append(changes, ipvs.Change{Op: ipvs.SetGroups, Groups: &groups})
	}
	implied, err := t.Apply(changes...)
	if err != nil && !t.UsesSNAT() { // source NAT may need the list, and the agent checks the result
		return nil, err
	}
	slices.SortFunc(d.list, byAddress)
	// A list that loses its last address becomes auto again: an empty one would leave the addresses of future
	// services to another load balancer.
	emptied := len(d.list) == 0 && len(t.VIPs()) > 0
	if err != nil || t.ListsVIPs() && !emptied || !slices.Equal(implied.VIPs(), d.list) {
		changes[0].VIPs = &ipvs.VIPs{Listed: true, List: d.list}
	}
	return changes, nil
}
