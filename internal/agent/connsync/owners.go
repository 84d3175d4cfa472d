package connsync

import (
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// owners says who has the originals of the connections of the groups with one owner.
type owners struct {
	slots   *slot.Map
	here    slot.Set            // this host has their leases
	others  map[string]slot.Set // by id
	unknown slot.Set            // they have addresses to serve, but no owner that this host knows of
	votes   bool                // only a voter is sure to know the owners
}

func (s *Sync) owners(state cluster.State) owners {
	o := owners{slots: s.replica.State().Slots(), others: map[string]slot.Set{}}
	o.here = s.leases().Groups()
	o.unknown = o.slots.Usable().Groups() &^ o.here
	for _, g := range state.Groups {
		if o.unknown.Has(g.Slot) && g.Owner != "" && g.Owner != s.node.ID() {
			o.others[g.Owner] |= slot.Of(g.Slot)
			o.unknown &^= slot.Of(g.Slot)
		}
	}
	for _, m := range state.Members {
		o.votes = o.votes || m.Local && m.Voter
	}
	return o
}

// leases returns the slots whose lease this host has.
func (s *Sync) leases() (held slot.Set) {
	now := boottime.Now()
	for id := range s.replica.State().Slots().InUse().All() {
		held = held.With(id, s.role.Lease(id) > now)
	}
	return held
}

// servedElsewhere reports whether this host lacks the lease of a, and runs its master daemon only for groups with one owner.
func (s *Sync) servedElsewhere(a netip.Addr) bool {
	state := s.replica.State()
	return state.Slots() != nil && s.role.Lease(state.Slots().Home(a)) <= boottime.Now()
}

// elsewhere returns the slots that another director owns.
func (o owners) elsewhere() (all slot.Set) {
	for _, owned := range o.others {
		all |= owned
	}
	return all
}

// tells reports whether this host gives others its connections to a, an address of a group. Copies stay here while the
// owner can be asked: otherwise two standbys would give each other an entry that the owner has replaced.
func (o owners) tells(a netip.Addr) bool {
	id := o.slots.Home(a)
	return id == slot.Default || o.here.Has(id) || o.votes && o.unknown.Has(id)
}
