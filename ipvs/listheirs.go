package ipvs

import (
	"cmp"
	"slices"
)

// EditedLists returns the key in t of each list of before whose ports have been edited: its key is gone, and a new list
// shares a port with it. If ports pass between lists, those with the same name belong together, then those with the
// same servers, and then those that share the most ports.
func (t Table) EditedLists(before Table) map[ServiceKey]ServiceKey {
	if !before.UsesPortLists() || !t.UsesPortLists() || t.lists == before.lists {
		return nil
	}
	return heirs(before, t, before.lists.keys, t.lists.keys)
}

// heirs is EditedLists for the sorted keys of the lists. before may lack its services. The result is replicated, so it
// must not change within a feature level.
func heirs(before, after Table, former, now []ServiceKey) map[ServiceKey]ServiceKey {
	type pair struct {
		from, to               ServiceKey
		likeness, shared, size int
	}
	var pairs []pair
	added := listsNotIn(now, former)
	for _, from := range listsNotIn(former, now) {
		for _, to := range added {
			if shared := from.shared(to); shared > 0 {
				pairs = append(pairs, pair{from.ServiceKey, to.ServiceKey, likeness(before.Service(from.ServiceKey), after.Service(to.ServiceKey)), shared, from.size + to.size})
			}
		}
	}
	slices.SortStableFunc(pairs, func(a, b pair) int { return cmp.Or(b.likeness-a.likeness, b.shared-a.shared, a.size-b.size) })
	heirs, taken := map[ServiceKey]ServiceKey{}, map[ServiceKey]bool{}
	for _, p := range pairs {
		if !taken[p.from] && !taken[p.to] {
			heirs[p.from], taken[p.from], taken[p.to] = p.to, true, true
		}
	}
	return heirs
}

// likeness ranks the signs, other than ports, that two services are one. Either may be nil.
func likeness(a, b *Service) int {
	switch {
	case a == nil || b == nil:
		return 0
	case a.Name != "" && a.Name == b.Name:
		return 2
	case slices.EqualFunc(a.Destinations, b.Destinations, func(a, b Destination) bool { return a.Addr == b.Addr }):
		return 1
	}
	return 0
}

// A decodedList is a list that is compared with many others.
type decodedList struct {
	ServiceKey
	ports []PortRange
	size  int // the ports of all its protocols
}

// listsNotIn returns the keys that the sorted others lack.
func listsNotIn(keys, others []ServiceKey) (lists []decodedList) {
	for _, k := range keys {
		if _, found := slices.BinarySearchFunc(others, k, ServiceKey.Compare); !found {
			l := decodedList{ServiceKey: k, ports: k.PortRanges()}
			l.size = l.shared(l)
			lists = append(lists, l)
		}
	}
	return lists
}

// shared counts the ports of both l and o, once for each protocol.
func (l decodedList) shared(o decodedList) (n int) {
	if l.Addr != o.Addr || l.Protocol != o.Protocol && !l.Has(o.Protocol) && !o.Has(l.Protocol) {
		return 0
	}
	for a, b := l.ports, o.ports; len(a) > 0 && len(b) > 0; a = a[1:] {
		if a[0].Last > b[0].Last {
			a, b = b, a
		}
		n += max(0, int(a[0].Last)-int(max(a[0].First, b[0].First))+1)
	}
	if l.Protocol == 0 && o.Protocol == 0 {
		return 2 * n
	}
	return n
}
