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
		from, to               int // in gone and in added
		likeness, shared, size int
	}
	gone, added := keysNotIn(former, now), keysNotIn(now, former)
	if len(gone) == 0 || len(added) == 0 {
		return map[ServiceKey]ServiceKey{}
	}
	shared := make([]int32, len(gone)*len(added))
	sharedPorts(slices.Concat(gone, added), func(i, j, n int) {
		if i < len(gone) && j >= len(gone) {
			shared[i*len(added)+j-len(gone)] += int32(n)
		}
	})
	was, wasSizes := before.withSizes(gone)
	is, isSizes := after.withSizes(added)
	var pairs []pair
	for at, n := range shared {
		if n > 0 {
			from, to := at/len(added), at%len(added)
			pairs = append(pairs, pair{from, to, likeness(was[from], is[to]), int(n), wasSizes[from] + isSizes[to]})
		}
	}
	slices.SortStableFunc(pairs, func(a, b pair) int { return cmp.Or(b.likeness-a.likeness, b.shared-a.shared, a.size-b.size) })
	heirs, given, taken := map[ServiceKey]ServiceKey{}, make([]bool, len(gone)), make([]bool, len(added))
	for _, p := range pairs {
		if !given[p.from] && !taken[p.to] {
			heirs[gone[p.from]], given[p.from], taken[p.to] = added[p.to], true, true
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

// keysNotIn returns the keys that the sorted others lack.
func keysNotIn(keys, others []ServiceKey) []ServiceKey {
	return slices.DeleteFunc(slices.Clone(keys), func(k ServiceKey) bool {
		_, found := slices.BinarySearchFunc(others, k, ServiceKey.Compare)
		return found
	})
}

// withSizes returns the service, or nil, and the size of each key.
func (t Table) withSizes(keys []ServiceKey) (services []*Service, sizes []int) {
	for _, k := range keys {
		services, sizes = append(services, t.Service(k)), append(sizes, k.size())
	}
	return services, sizes
}

// size counts the ports of k, once for each protocol.
func (k ServiceKey) size() (n int) {
	for r := range k.ranges {
		n += int(r.Last-r.First) + 1
	}
	return n * len(k.Protocols())
}
