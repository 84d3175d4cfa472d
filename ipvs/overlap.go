package ipvs

import (
	"fmt"
	"net/netip"
	"slices"
)

// sharedPorts calls found for each run of n ports that keys[i] and keys[j] share in one protocol, with i < j. It sorts
// the ranges of an address once, because 500 lists have a billion pairs of ranges.
func sharedPorts(keys []ServiceKey, found func(i, j, n int)) {
	type space struct {
		netip.Addr
		Protocol
	}
	spaces := map[space][]uint64{} // first port, last port and index in one number, which sorts fast
	for i, k := range keys {
		for _, p := range k.Protocols() {
			spans := spaces[space{k.Addr, p}]
			for r := range k.ranges {
				spans = append(spans, uint64(r.First)<<48|uint64(r.Last)<<32|uint64(i))
			}
			spaces[space{k.Addr, p}] = spans
		}
	}
	type span struct{ last, index int }
	for _, spans := range spaces {
		slices.Sort(spans)
		var open []span
		for _, packed := range spans {
			first, s := int(packed>>48), span{int(uint16(packed >> 32)), int(uint32(packed))}
			open = slices.DeleteFunc(open, func(o span) bool { return o.last < first })
			for _, o := range open {
				found(min(o.index, s.index), max(o.index, s.index), min(o.last, s.last)-first+1)
			}
			open = append(open, s)
		}
	}
}

// checkOverlaps has an error for each of the keys that shares a port with another service, if one of the two is a list.
// IPVS prefers a mark to an address, so the list would silently take the other's clients.
func (t Table) checkOverlaps(keys []ServiceKey) map[ServiceKey]error {
	all := t.rivals(keys)
	first := slices.Repeat([]int{len(all)}, len(all))
	sharedPorts(all, func(i, j, _ int) {
		if all[i].IsList() {
			first[i], first[j] = min(first[i], j), min(first[j], i)
		}
	})
	errs := map[ServiceKey]error{}
	for i, j := range first {
		if j < len(all) {
			errs[all[i]] = &FieldError{Path: "service", Reason: fmt.Sprintf("shares a port with %s; take that port out of one of them", all[j])}
		}
	}
	return errs
}

// rivals returns the services that checkOverlaps must compare for the keys. The lists of an address come first.
func (t Table) rivals(keys []ServiceKey) (all []ServiceKey) {
	asked := map[netip.Addr][]ServiceKey{}
	for _, k := range keys {
		if len(t.lists.at(k.Addr)) > 0 {
			asked[k.Addr] = append(asked[k.Addr], k)
		}
	}
	for a, keys := range asked {
		all = append(all, t.lists.at(a)...)
		if !slices.ContainsFunc(keys, ServiceKey.IsList) {
			all = append(all, keys...)
			continue
		}
		for _, p := range []Protocol{TCP, UDP} {
			prefix := ServiceKey{Family: FamilyOf(a), Protocol: p, Addr: a}.sortable(nil)
			t.services.Root().WalkPrefix(prefix[:len(prefix)-2], func(_ []byte, s *Service) bool { // without the port
				if !s.Key.IsList() {
					all = append(all, s.Key)
				}
				return false
			})
		}
	}
	return all
}
