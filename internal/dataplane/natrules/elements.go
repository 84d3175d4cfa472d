package natrules

import (
	"net/netip"

	"github.com/google/nftables"

	"github.com/ipvs-ha/ipvs-ha/internal/model/natsets"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A place is a key in a set or map.
type place struct {
	set *nftables.Set
	key string
}

// An element is a place, and its value in a map. Several services may need the same one.
type element struct {
	place
	value string
}

// The parts of a key, each padded to whole registers.
func address(a netip.Addr) string     { return string(a.AsSlice()) }
func port(p uint16) string            { return string([]byte{byte(p >> 8), byte(p), 0, 0}) }
func protocol(p ipvs.Protocol) string { return string([]byte{byte(p), 0, 0, 0}) }

func (s portSet) of(blocks bool) *nftables.Set {
	if blocks {
		return s.blocks
	}
	return s.single
}

// elements gives add the elements for the protocols of k and these ports at the address a.
func (s portSet) elements(a netip.Addr, k ipvs.ServiceKey, ranges []ipvs.PortRange, value string, add func(element)) {
	natsets.EachPort(a, k, ranges, func(key string, block bool) { add(element{place{s.of(block), key}, value}) })
}

func elementOf(e natsets.Element) element {
	return element{place{familyOf(e.Set.Family).kinds[e.Set.Kind].of(e.Set.Blocks), e.Key}, e.Value}
}

// follow makes t the table that the next writes are for.
func (w *writer) follow(t ipvs.Table) {
	if w.touched == nil {
		w.touched, w.contents = map[element]bool{}, map[*nftables.Set]map[string]string{}
	}
	w.table = t
	touch := func(e natsets.Element, needed bool) { w.touched[elementOf(e)] = needed }
	w.tally.Follow(t, touch)
	if w.firewalld {
		w.exempt.Follow(t, touch)
	}

	// These do not count towards the limit, because each repeats one of those in f.snat.
	for _, e := range w.repeated {
		w.touched[e] = false
	}
	if w.repeated = nil; t.UsesSNAT() {
		fitting, add := w.fitting(), func(e element) { w.touched[e], w.repeated = true, append(w.repeated, e) }
		sharedElements(fitting, add)
		sameServiceElements(fitting, add)
	}
}

// sameServiceElements gives add the elements of family.sameService.
func sameServiceElements(t ipvs.Table, add func(element)) {
	for s := range t.Services() {
		if k := s.Key; !s.SNAT.IsZero() && !k.IsList() {
			end := address(k.Addr) + port(k.Port)
			add(element{place: place{familyOf(k.Family).sameService, end + protocol(k.Protocol) + end}})
		}
	}
}

// fitting returns the services for which the sets have room.
func (w *writer) fitting() ipvs.Table {
	if len(w.tally.LeftOut()) == 0 {
		return w.table
	}
	var list []ipvs.Service
	for s := range w.table.Services() {
		if !w.tally.Lacks(s.Key) {
			list = append(list, *s)
		}
	}
	return ipvs.TableOf(list...)
}
