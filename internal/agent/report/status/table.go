package status

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// An outline is what the judgement needs to know about the table.
type outline struct {
	revision  uint64
	addresses []netip.Addr       // the VIPs outside groups, except those that wait
	fresh     []netip.Addr       // those that were added only a moment ago
	networks  int                // of the addresses
	waiting   []netip.Addr       // the VIPs that are changing groups
	changed   bool               // the VIPs or their groups were different a moment ago
	owned     map[string]outline // of the groups with one owner
}

// outlineOf describes the operator's table. settled is the table of a moment ago.
// waiting are the sorted addresses that are changing groups.
func outlineOf(table ipvs.Table, settled ipvs.Table, revision uint64, waiting []netip.Addr) outline {
	changed := !table.SameVIPs(settled)
	place := func(vips []ipvs.VIP, group *ipvs.Group) outline {
		o, networks := outline{revision: revision, changed: changed}, map[string]bool{}
		for _, v := range vips {
			if _, waits := slices.BinarySearchFunc(waiting, v.Prefix.Addr(), netip.Addr.Compare); waits {
				o.waiting = append(o.waiting, v.Prefix.Addr())
			} else {
				o.addresses, networks[v.Network] = append(o.addresses, v.Prefix.Addr()), true
			}
		}
		if o.networks = len(networks); changed && group == nil {
			o.fresh = without(o.addresses, addressesOf(settled.VIPs()))
		} else if changed {
			o.fresh = slices.DeleteFunc(slices.Clone(o.addresses), func(a netip.Addr) bool { was := settled.GroupOf(a); return was != nil && was.Name == group.Name })
		}
		return o
	}
	o := place(table.VIPs(), nil)
	o.owned = map[string]outline{}
	for _, g := range table.Groups() {
		part := place(g.Detailed(), &g)
		o.waiting = append(o.waiting, part.waiting...)
		if !g.Everywhere {
			o.owned[g.Name] = part
		}
	}
	return o
}

// A survey keeps the result of clients.Survey, which visits all services, until its input changes.
type survey struct {
	mu        sync.Mutex
	table     ipvs.Table
	effective ipvs.Effective
	groups    map[string]clients.Services
}

// services returns the services of each group, as this node's kernel gets them. The caller must not modify the result.
func (r *Reporter) services(state fsm.State) map[string]clients.Services {
	table, effective := state.Table(), state.Effective()
	if r.director != nil { // without a majority, its own verdicts are not in the log
		effective = r.director.Sample(state, false).Effective
	}
	s := &r.survey
	s.mu.Lock()
	defer s.mu.Unlock()
	same := table.Same(s.table) && effective.Table().Same(s.effective.Table()) && effective.Verdicts().Same(s.effective.Verdicts())
	if !same {
		s.table, s.effective = table, effective
		s.groups = clients.Survey(table, effective)
	}
	return s.groups
}

func addressesOf(vips []ipvs.VIP) []netip.Addr {
	list := make([]netip.Addr, len(vips))
	for i, v := range vips {
		list[i] = v.Prefix.Addr()
	}
	return list
}
