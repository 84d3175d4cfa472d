package fault

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Scope says which addresses the faults of a code can concern. The Subject of a fault narrows it.
type Scope int

// The scopes. The ordinary VIPs are those in no group.
const (
	OfHost     Scope = iota // every address
	OfActive                // none, but the work of the active director, wherever the addresses are
	OfVIPs                  // the ordinary VIPs, and those of groups with one owner
	OfGroups                // anycast addresses
	OfServices              // the addresses that have services
)

// A Layout tells which addresses of one table a fault concerns. A nil Layout is that of a table without groups. It is safe for
// concurrent use.
type Layout struct {
	table ipvs.Table
	uses  func() uses // visits all services, so it waits for a fault that needs it
}

// uses says where a table has services and ordinary VIPs.
type uses struct {
	grouped   map[netip.Addr]bool  // addresses of groups with services
	marked    map[ipvs.Family]bool // a firewall mark may stand for any address of its family
	ungrouped bool                 // a service may be at an address in no group
	vips      bool
}

// For returns the layout of t, which is l if that has not changed.
func (l *Layout) For(t ipvs.Table) *Layout {
	switch {
	case len(t.Groups()) == 0:
		return nil
	case l != nil && l.table.Same(t):
		return l
	}
	fresh := &Layout{table: t} // a closure over t would allocate in each call
	fresh.uses = sync.OnceValue(func() uses { return usesOf(fresh.table) })
	return fresh
}

func usesOf(t ipvs.Table) uses {
	u := uses{grouped: map[netip.Addr]bool{}, marked: map[ipvs.Family]bool{}, vips: len(t.VIPs()) > 0}
	for s := range t.Services() {
		switch {
		case s.Key.FWMark != 0:
			u.marked[s.Key.Family], u.ungrouped = true, true
		case t.GroupOf(s.Key.Addr) == nil:
			u.ungrouped = true
		default:
			u.grouped[s.Key.Addr] = true
		}
	}
	return u
}

// Names returns the names of the groups of both kinds.
func (l *Layout) Names() (names []string) {
	if l != nil {
		for _, g := range l.table.Groups() {
			names = append(names, g.Name)
		}
	}
	return names
}

// ServeOne returns the names of the anycast groups that follow the active director.
func (l *Layout) ServeOne() (names []string) {
	if l != nil {
		for _, g := range l.table.Groups() {
			if g.ServeOne {
				names = append(names, g.Name)
			}
		}
	}
	return names
}

// address returns the only address that s can concern, or the zero value.
func (s Subject) address() netip.Addr { return cmp.Or(s.Address, s.Service.Addr) }

// CountsFor reports whether s is limited to no other groups than the one with that name.
func (s Subject) CountsFor(group string) bool { return s.Groups.IsZero() || s.Groups.Has(group) }

// Balances reports whether a, an address of a group, may have services.
func (l *Layout) Balances(a netip.Addr) bool {
	return l != nil && (l.uses().grouped[a] || l.uses().marked[ipvs.FamilyOf(a)])
}

// Ordinary reports whether f concerns an address that is in no group.
func (l *Layout) Ordinary(f Fault) bool {
	switch scope := f.Code.Rule().Scope; {
	case scope == OfActive || scope == OfGroups || !f.CountsFor(slot.DefaultName):
		return false
	case scope == OfHost || l == nil:
		return true
	case scope == OfVIPs:
		g := l.table.GroupOf(f.Address)
		return g == nil || g.Everywhere
	case f.address().IsValid():
		return l.table.GroupOf(f.address()) == nil
	}
	return l.uses().ungrouped
}

// Grouped yields the anycast addresses that f concerns, each with its group.
func (l *Layout) Grouped(f Fault) iter.Seq2[*ipvs.Group, netip.Addr] {
	return func(yield func(*ipvs.Group, netip.Addr) bool) {
		scope := f.Code.Rule().Scope
		if l == nil || scope == OfActive || scope == OfVIPs {
			return
		}
		if a := f.address(); a.IsValid() && scope != OfHost {
			if g := l.table.AnycastOf(a); g != nil {
				yield(g, a)
			}
			return
		}
		groups := l.table.Groups()
		for i := range groups {
			if !groups[i].Everywhere || !f.CountsFor(groups[i].Name) {
				continue
			}
			for _, a := range groups[i].VIPs {
				if (scope != OfServices || l.hinders(f, a)) && !yield(&groups[i], a) {
					return
				}
			}
		}
	}
}

// hinders reports whether f, a fault of services without an address, concerns a, an address of a group.
func (l *Layout) hinders(f Fault, a netip.Addr) bool {
	return l.Balances(a) && (f.Service.FWMark == 0 || f.Service.Family == ipvs.FamilyOf(a))
}

// Concerns reports whether f speaks against owning the group with that name, which may be slot.DefaultName.
func (l *Layout) Concerns(f Fault, group string) bool {
	if group == slot.DefaultName {
		return l.Active(f)
	}
	scope := f.Code.Rule().Scope
	if scope == OfGroups || !f.CountsFor(group) {
		return false
	}
	if scope == OfHost || scope == OfVIPs && !f.Address.IsValid() || l == nil {
		return true
	}
	if a := f.address(); a.IsValid() {
		g := l.table.GroupOf(a)
		return g != nil && g.Name == group
	}
	groups := l.table.Groups()
	i, found := slices.BinarySearchFunc(groups, group, func(g ipvs.Group, name string) int { return cmp.Compare(g.Name, name) })
	return found && slices.ContainsFunc(groups[i].VIPs, func(a netip.Addr) bool { return l.hinders(f, a) })
}

// Active reports whether f speaks against being the active director, whom the ordinary VIPs and the groups with
// "serve: one" follow. If the table has neither, a move disturbs no address, and any fault of the kernel is a reason for one.
func (l *Layout) Active(f Fault) bool {
	scope := f.Code.Rule().Scope
	if scope == OfActive || l.Ordinary(f) {
		return true
	}
	for g := range l.Grouped(f) {
		if g.ServeOne {
			return true
		}
	}
	return scope == OfServices && !l.uses().vips && !l.uses().ungrouped &&
		!slices.ContainsFunc(l.table.Groups(), func(g ipvs.Group) bool { return g.ServeOne })
}
