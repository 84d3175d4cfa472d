package impact

import (
	"iter"
	"net/netip"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// lookupCost is roughly how many services a walk through the table visits in the time of one lookup.
const lookupCost = 8

// An Index knows the services of each real server, so that a small change is spared a visit to all services. It is safe
// for concurrent use. The zero value is empty, and with nil all services are visited.
type Index struct {
	mu    sync.Mutex
	table ipvs.Table
	// users may also have duplicates, and services that have lost the server. entries counts them all.
	users   map[netip.Addr][]*ipvs.ServiceKey
	entries int
}

// A vicinity is the part of a table in which a change can cause a conflict between services.
type vicinity struct {
	// hosts are the servers that a service gains, or reaches in another way.
	hosts map[netip.Addr]bool
	// services yields, in key order, at least the services with those servers, of the table before or after the change.
	services func(ipvs.Table) iter.Seq[*ipvs.Service]
}

// gains yields each service of next with the servers that are new to it, or have another method or source address.
func gains(old, next ipvs.Table) iter.Seq2[*ipvs.ServiceKey, netip.Addr] {
	return func(yield func(*ipvs.ServiceKey, netip.Addr) bool) {
		for have, want := range ipvs.Unshared(old, next) {
			if want == nil {
				continue
			}
			// A pointer into want would keep all its destinations in memory.
			key := want.Key
			for _, d := range want.Destinations {
				gained := have == nil || have.SNAT != want.SNAT || !hasServer(have, d)
				if gained && !yield(&key, d.Addr.Addr()) {
					return
				}
			}
		}
	}
}

// around returns the vicinity of a change. The index is built only when a warning needs it.
func (x *Index) around(old, next ipvs.Table) vicinity {
	hosts := map[netip.Addr]bool{}
	for _, host := range gains(old, next) {
		hosts[host] = true
	}
	return vicinity{hosts, func(t ipvs.Table) iter.Seq[*ipvs.Service] { return x.using(t, hosts) }}
}

// using yields, in key order, at least the services of t with a server on one of the hosts.
func (x *Index) using(t ipvs.Table, hosts map[netip.Addr]bool) iter.Seq[*ipvs.Service] {
	limit := t.Len() / lookupCost
	if x == nil || len(hosts) > limit {
		return t.Services()
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.follow(t)
	var found []*ipvs.Service
	for host := range hosts {
		if limit -= len(x.users[host]); limit < 0 {
			return t.Services()
		}
		for _, k := range x.users[host] {
			if s := t.Service(*k); s != nil {
				found = append(found, s)
			}
		}
	}
	slices.SortFunc(found, func(a, b *ipvs.Service) int { return a.Key.Compare(b.Key) })
	return slices.Values(slices.Compact(found))
}

// follow adds the servers of t. It starts afresh when half of the entries are stale.
func (x *Index) follow(t ipvs.Table) {
	if x.users == nil || x.entries > 2*t.Destinations() {
		x.table, x.users, x.entries = ipvs.Table{}, map[netip.Addr][]*ipvs.ServiceKey{}, 0
	}
	for k, host := range gains(x.table, t) {
		if users := x.users[host]; len(users) == 0 || *users[len(users)-1] != *k {
			x.users[host] = append(users, k)
			x.entries++
		}
	}
	x.table = t
}
