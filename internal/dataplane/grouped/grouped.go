// Package grouped keeps track of the TCP services on anycast addresses while a table changes.
package grouped

import (
	"iter"
	"maps"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TCP is the set of a table's TCP services whose addresses are in an anycast group. The zero value belongs to the empty table.
type TCP struct {
	table ipvs.Table
	mh    map[ipvs.ServiceKey]bool // each service, and whether its scheduler is mh
	other int                      // services with another scheduler
}

// Follow makes s the set of t, and reports whether services have entered or left it. It visits only the services that
// have changed, unless the groups have.
func (s *TCP) Follow(t ipvs.Table) (changed bool) {
	if !s.table.Anycast().Equal(t.Anycast()) {
		changed = len(s.mh) > 0
		*s = TCP{mh: map[ipvs.ServiceKey]bool{}}
	}
	if len(t.Anycast()) == 0 {
		return changed
	}
	member := func(one *ipvs.Service) bool {
		return one != nil && one.Key.Protocol == ipvs.TCP && t.AnycastOf(one.Key.Addr) != nil
	}
	for before, after := range ipvs.Unshared(s.table, t) {
		was, is := member(before), member(after)
		if was {
			if !s.mh[before.Key] {
				s.other--
			}
			delete(s.mh, before.Key)
		}
		if is {
			if s.mh[after.Key] = after.Scheduler == "mh"; !s.mh[after.Key] {
				s.other++
			}
		}
		changed = changed || was != is
	}
	s.table = t
	return changed
}

// Keys yields the services in no particular order.
func (s *TCP) Keys() iter.Seq[ipvs.ServiceKey] { return maps.Keys(s.mh) }

// Hashed reports whether there are services, and all use mh. Any director can then choose the server for a packet from
// the middle of a connection.
func (s *TCP) Hashed() bool { return len(s.mh) > 0 && s.other == 0 }

// Stateful reports whether a service has another scheduler than mh.
func (s *TCP) Stateful() bool { return s.other > 0 }
