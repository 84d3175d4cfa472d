package ipvs

import (
	"fmt"
	"net/netip"
	"slices"
)

// A span is a range of ports and the index of its key. It is one number, which sorts fast, by the first port.
type span uint64

func (s span) first() int { return int(s >> 48) }
func (s span) last() int  { return int(uint16(s >> 32)) }
func (s span) index() int { return int(uint32(s)) }

type portSpace struct {
	address  netip.Addr
	protocol Protocol
}

// spansOf sorts the ranges of the keys, because 500 lists on one address have a billion pairs of ranges.
func spansOf(keys []ServiceKey) map[portSpace][]span {
	spaces := map[portSpace][]span{}
	for i, k := range keys {
		for _, p := range k.Protocols() {
			spans := spaces[portSpace{k.Addr, p}]
			for r := range k.ranges {
				spans = append(spans, span(r.First)<<48|span(r.Last)<<32|span(i))
			}
			spaces[portSpace{k.Addr, p}] = spans
		}
	}
	for _, spans := range spaces {
		slices.Sort(spans)
	}
	return spaces
}

// disjointSpans is spansOf, or nil if two keys share a port.
func disjointSpans(keys []ServiceKey) map[portSpace][]span {
	spaces := spansOf(keys)
	for _, spans := range spaces {
		for i, s := range spans[1:] {
			if s.first() <= spans[i].last() {
				return nil
			}
		}
	}
	return spaces
}

// candidates returns the lists that may have a port: at most one in a valid table.
func (x *listIndex) candidates(p Protocol, to netip.AddrPort) []ServiceKey {
	if x == nil || x.spans == nil {
		return x.at(to.Addr())
	}
	spans := x.spans[portSpace{to.Addr(), p}]
	if after, _ := slices.BinarySearch(spans, span(to.Port())<<48|(1<<48-1)); after > 0 {
		return x.keys[spans[after-1].index():][:1]
	}
	return nil
}

// sharedPorts calls found for each run of n ports that keys[i] and keys[j] share in one protocol, with i < j.
func sharedPorts(keys []ServiceKey, found func(i, j, n int)) {
	for _, spans := range spansOf(keys) {
		var open []span
		for _, s := range spans {
			open = slices.DeleteFunc(open, func(o span) bool { return o.last() < s.first() })
			for _, o := range open {
				found(min(o.index(), s.index()), max(o.index(), s.index()), min(o.last(), s.last())-s.first()+1)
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
