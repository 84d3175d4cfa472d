package reconcile

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The scheduler mh builds its lookup table from each destination's last weight above 0, which the kernel does not
// report (last_weight in net/netfilter/ipvs/ip_vs_mh.c). Two directors with equal tables would therefore choose different
// servers if only one of them had seen a server before it went down. For services on anycast addresses the loop gives
// each destination of weight 0 a last weight that follows from the table: it writes that weight, and 0 right after it.
//
// The order of the kernel's list counts too, but little while the weights are small. Destinations are added in the order
// of their addresses. One that is added later stays at the head of the list, because moving the others would mean
// deleting them.

// weighed is a table in the kernel, together with the operator's.
type weighed struct{ table, written ipvs.Table }

// lastWeights says which last weights the kernel has: those that follow from tables, except in stale services.
type lastWeights struct {
	tables weighed // zero: all are unknown
	stale  map[ipvs.ServiceKey]bool
}

// forget notes that the last weights of a service are unknown.
func (w *lastWeights) forget(k ipvs.ServiceKey) {
	if w.tables.table.AnycastOf(k.Addr) == nil {
		return
	}
	if w.stale == nil {
		w.stale = map[ipvs.ServiceKey]bool{}
	}
	w.stale[k] = true
}

// shared returns the service in the kernel if all directors must make the same choices for it, otherwise nil.
func (w weighed) shared(k ipvs.ServiceKey) *ipvs.Service {
	if s := w.table.Service(k); s != nil && s.Scheduler == "mh" && w.table.AnycastOf(k.Addr) != nil {
		return s
	}
	return nil
}

// last returns the last weight that a destination of s must have; 0 = any.
func (w weighed) last(s *ipvs.Service, addr netip.AddrPort) int32 {
	d, found := s.Destination(addr)
	written := w.written.Service(s.Key)
	if !found || d.Weight > 0 || written == nil {
		return d.Weight
	}
	d, _ = written.Destination(addr)
	// The operator's former weight is not in the table. The largest one is right if all are equal.
	if d.Weight == 0 {
		d.Weight = 1
		for _, other := range written.Destinations {
			d.Weight = max(d.Weight, other.Weight)
		}
	}
	return d.Weight
}

// changesTo returns the changes that give the destinations of weight 0 in next their last weights.
func (w *lastWeights) changesTo(next weighed) (changes []ipvs.Change) {
	from := w.tables
	if !from.table.Groups().Equal(next.table.Groups()) {
		from = weighed{} // visit all services
	}
	keys := slices.Collect(maps.Keys(w.stale))
	for _, pair := range [][2]ipvs.Table{{from.table, next.table}, {from.written, next.written}} {
		for _, s := range ipvs.Unshared(pair[0], pair[1]) {
			if s != nil && s.Scheduler == "mh" {
				keys = append(keys, s.Key)
			}
		}
	}
	slices.SortFunc(keys, ipvs.ServiceKey.Compare)
	for _, k := range slices.Compact(keys) {
		before, s := w.tables.shared(k), next.shared(k)
		if s == nil {
			continue
		}
		for _, d := range s.Bare().Destinations {
			last := next.last(s, d.Addr)
			if d.Weight > 0 || last == 0 || before != nil && !w.stale[k] && w.tables.last(before, d.Addr) == last {
				continue
			}
			brief := d
			brief.Weight, brief.Upper, brief.Lower = last, 1, 0 // the limit keeps all but one connection away
			changes = append(changes, ipvs.Change{Op: ipvs.SetDestination, Key: k, Destination: &brief}, ipvs.Change{Op: ipvs.SetDestination, Key: k, Destination: &d})
		}
	}
	return changes
}

// setLastWeights sets the last weights for d, whose table the loop has just applied.
func (l *Loop) setLastWeights(ctx context.Context, d Desired) {
	if !l.applied.known || len(d.Table.Anycast()) == 0 {
		l.weights = lastWeights{}
		return
	}
	next := weighed{d.Table, d.Written}
	changes := l.weights.changesTo(next)
	l.weights = lastWeights{tables: next}
	changes = slices.DeleteFunc(changes, func(c ipvs.Change) bool {
		if l.applied.failing[c.Key] {
			l.weights.forget(c.Key)
		}
		return l.applied.failing[c.Key]
	})
	l.scanning.markModified(changes)
	if a := l.apply(ctx, d, changes); len(a.refused) > 0 {
		l.log.Warn("mh may choose other servers than on the other directors", "error", a.refused[0].Message)
		l.conflictFound() // a server that is down may have kept its weight
	}
}
