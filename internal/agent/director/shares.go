package director

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// shares returns this director's eligibility for each slot in use, slot.Default first.
func (d *Director) shares() (list []eligibility) {
	h := d.hostState(d.role.Get())
	for id := range h.slots.InUse().All() {
		list = append(list, d.share(h, id))
	}
	return list
}

// LeasedGroups implements cluster.Config.Groups. It judges all groups anew, but allocates only if the result has changed.
func (d *Director) LeasedGroups() []cluster.Group {
	planned := d.leased.Load()
	if planned == nil || len(*planned) == 0 {
		return nil
	}
	list, shared, h := *planned, true, d.hostState(d.role.Get())
	if last := d.rated.Load(); last != nil && len(*last) == len(list) {
		list = *last
	}
	for i, g := range *planned {
		d.turnTo(&h, g.Slot)
		if g.Fitness, g.Pinned = d.explainedFitness(&h), h.primary; g.Equal(&list[i]) {
			continue
		}
		if shared {
			list, shared = slices.Clone(list), false
		}
		list[i] = g
	}
	if !shared {
		d.rated.Store(new(list))
	}
	return list
}

// A placement is the follow loop's memory of where the VIPs are. Each value follows from the one before.
type placement struct {
	table   ipvs.Table
	all     *ingress.Placement // the VIPs of table, including new ones that have not started
	started *ingress.Placement
	mark    uint64 // counts the placements that the path has got
}

// place gives the path the VIPs of state, each in its slot, and notes them in the next role. It reports whether they
// have changed.
func (f *follower) place(state fsm.State) (changed bool) {
	p, slots := &f.placed, state.Slots()
	if p.all == nil || !state.Table().SameVIPs(p.table) {
		p.all = f.path.Place(state.Table(), p.all)
	}
	p.table = state.Table()
	started := f.newVIPs.Filter(p.all, state)
	if started == p.started && slots == f.next.Slots {
		return false
	}
	p.started, p.mark = started, p.mark+1
	f.next.VIPs, f.next.Slots = started.In(slots, p.mark), slots
	f.path.Set(f.next.VIPs)
	return true
}

// offerGroups tells the cluster which groups this director may own. The path must have their VIPs.
func (f *follower) offerGroups() {
	slots := f.next.Slots
	var list []cluster.Group
	for _, g := range f.placed.table.Owned() {
		if id, ok := slots.Named(g.Name); ok {
			list = append(list, cluster.Group{
				Slot: id, Name: g.Name, Usable: slots.Usable().Has(id), Holder: f.owners[id],
				Rank: g.Rank(f.rankedName(id), netip.AddrPortFrom(f.cfg.Cluster.Address, uint16(f.cfg.Cluster.Port))), Failback: time.Duration(g.Failback),
			})
		}
	}
	slices.SortFunc(list, func(a, b cluster.Group) int { return int(a.Slot) - int(b.Slot) })
	if before := f.leased.Swap(&list); len(list) > 0 || before != nil && len(*before) > 0 {
		f.groupsChanged()
	}
}

// AwaitPlaced returns nil when this host no longer serves an address under the slot that it had before the log entry
// since, which made addresses wait, nor as an anycast address.
func (d *Director) AwaitPlaced(ctx context.Context, since uint64) error {
	for {
		applied, decided, fenced := d.replica.Changed(), d.role.Changed(), d.path.Changed()
		announced := d.announcerChanged()
		state, r := d.replica.State(), d.role.Get()
		slots := state.Slots()
		knows := slots.Since() >= since || slots.Since() == 0 && state.Index() > since
		placed := r.VIPs != nil && r.Slots == slots && (!d.path.TakesVIPs() || d.path.Status().Mark >= r.VIPs.Mark)
		if knows && placed && (d.announcer == nil || d.announcer.Lacks(slots.Waiting())) {
			return nil
		}
		select {
		case <-applied:
		case <-decided:
		case <-fenced:
		case <-announced:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
