package reconcile

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The schedulers sh and dh fill their buckets in the order in which the kernel got the destinations. Two directors
// choose the same servers only if that order is equal, so a scan adds missing destinations in another director's order.
//
// Destinations that the kernel has keep their places. Moving one means deleting it for a moment, in which its packets
// are dropped and sync records find no destination. So orders can still differ: if servers came or went while an agent
// was stopped, if a director started without an answer from the owner, or if another program added the servers, or the
// service had another scheduler when they were added.

// A ServerOrder knows in which order other kernels got their destinations.
type ServerOrder interface {
	// Ask returns the order in which to add the destinations of services, by the operator's keys. It may leave
	// out any of them. A scan waits for the result, so Ask must limit its own time.
	Ask(ctx context.Context, services []ipvs.ServiceKey) map[ipvs.ServiceKey][]netip.AddrPort
}

// orderedAdditions returns the indexes of the changes that add a destination to an sh or dh service of t, by the
// operator's keys.
func orderedAdditions(t ipvs.Table, changes []ipvs.Change) map[ipvs.ServiceKey][]int {
	additions := map[ipvs.ServiceKey][]int{}
	var s *ipvs.Service
	for i, c := range changes {
		if c.Op != ipvs.AddDestination {
			continue
		}
		if s == nil || s.Key != c.Key {
			s = t.Service(c.Key)
		}
		if s != nil && (s.Scheduler == "sh" || s.Scheduler == "dh") {
			key := t.WrittenKey(c.Key)
			additions[key] = append(additions[key], i)
		}
	}
	return additions
}

// askOrder asks about the services for which the plan leaves a choice. source may be nil.
func (s *scan) askOrder(ctx context.Context, source ServerOrder) {
	var services []ipvs.ServiceKey
	for key, indexes := range orderedAdditions(s.desired.Table, s.plan.Changes) {
		if len(indexes) > 1 {
			services = append(services, key)
		}
	}
	if source != nil && len(services) > 0 {
		s.order = source.Ask(ctx, services)
	}
}

// sortAdditions puts the additions of the plan for t into the order that askOrder has got. Destinations that the order
// lacks come last, as they will on the director that gave it.
func (s *scan) sortAdditions(t ipvs.Table) {
	if len(s.order) == 0 {
		return
	}
	for key, indexes := range orderedAdditions(t, s.plan.Changes) {
		rank := map[netip.AddrPort]int{}
		for i, addr := range s.order[key] {
			rank[addr] = i - len(s.order[key])
		}
		var sorted []ipvs.Change
		for _, at := range indexes {
			sorted = append(sorted, s.plan.Changes[at])
		}
		slices.SortStableFunc(sorted, func(a, b ipvs.Change) int { return cmp.Compare(rank[a.Destination.Addr], rank[b.Destination.Addr]) })
		for i, at := range indexes {
			s.plan.Changes[at] = sorted[i]
		}
	}
}
