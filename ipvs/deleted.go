package ipvs

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// DefaultDeleteDelay is the delay of a server that is Spared. Log entries imply it, so it must not change.
const DefaultDeleteDelay Seconds = 300

// Spared names the servers that a change deletes with DefaultDeleteDelay, if their service has no DeleteDelay. It has
// the sorted services of each, under their keys from before the change.
type Spared map[netip.AddrPort][]ServiceKey

func (s Spared) has(k ServiceKey, server netip.AddrPort) bool {
	_, found := slices.BinarySearchFunc(s[server], k, ServiceKey.Compare)
	return found
}

// DeletedServer is a destination that has left the operator's table, and stays in the kernels with weight 0 for the
// DeleteDelay of its service, or for DefaultDeleteDelay. It is comparable.
//
// The delay is fixed at the deletion, so a later edit of delete_delay does not change it. For ipvs-ha get, the history,
// hooks, metrics and backups, the server is already gone.
type DeletedServer struct {
	Service     ServiceKey  `json:"service"`
	Destination Destination `json:"destination"`
	Since       time.Time   `json:"since,omitzero"`
	Delay       Seconds     `json:"delay"`
}

// Drain returns the drain that has the same effect.
func (s DeletedServer) Drain() Drain {
	addr := s.Destination.Addr
	return Drain{Address: addr.Addr(), Port: addr.Port(), Service: s.Service, Reason: "deleted from the table", Since: s.Since, Deadline: DeadlineAfter(s.Delay)}
}

func (s DeletedServer) compare(o DeletedServer) int {
	return cmp.Or(compareAddrPort(s.Destination.Addr, o.Destination.Addr), s.Service.Compare(o.Service))
}

// UsesDeleteDelay reports whether a service of t has a DeleteDelay other than NoDelay.
func (t Table) UsesDeleteDelay() bool { return t.counts.delayed > 0 }

// UsesNoDelay reports whether a service of t has the DeleteDelay NoDelay.
func (t Table) UsesNoDelay() bool { return t.counts.undelayed > 0 }

// Deleted returns the deleted servers, sorted by address and service.
func (d Drains) Deleted() []DeletedServer { return d.deleted.list() }

// DeletedAt returns the deleted server addr of the service k.
func (d Drains) DeletedAt(k ServiceKey, addr netip.AddrPort) (DeletedServer, bool) {
	servers := d.deleted[k]
	i, found := slices.BinarySearchFunc(servers, addr, func(s DeletedServer, a netip.AddrPort) int { return compareAddrPort(s.Destination.Addr, a) })
	if !found {
		return DeletedServer{}, false
	}
	return servers[i], true
}

// HasDeleted reports whether t covers a deleted server.
func (d Drains) HasDeleted(t Target) bool {
	for k, servers := range d.deleted {
		if slices.ContainsFunc(servers, func(s DeletedServer) bool { return t.Covers(k, s.Destination.Addr) }) {
			return true
		}
	}
	return false
}

// WithDeleted returns e with the deleted servers that Drains.Deleted has returned for an equal table. The error
// matches ErrInvalid.
func (e Effective) WithDeleted(list ...DeletedServer) (Effective, error) {
	for i, one := range list {
		ordered := i == 0 || list[i-1].compare(one) < 0
		if !ordered || !e.written.canKeep(one) {
			return e, invalidf("the deleted server %s of %s is out of order, or does not fit the table", one.Destination.Addr, one.Service)
		}
	}
	return e.withDeleted(list), nil
}

func (e Effective) withDeleted(list []DeletedServer) Effective {
	before := e.drains.deleted
	e.drains.deleted = groupDeleted(list)
	return e.merge(before.differences(e.drains.deleted), nil)
}

// deletedServers has those of each service, sorted by address. It has no empty list, and is never modified.
type deletedServers map[ServiceKey][]DeletedServer

func groupDeleted(list []DeletedServer) deletedServers {
	m := deletedServers{}
	for _, one := range slices.SortedFunc(slices.Values(list), DeletedServer.compare) {
		m[one.Service] = append(m[one.Service], one)
	}
	return m
}

func (m deletedServers) list() (list []DeletedServer) {
	for _, servers := range m {
		list = append(list, servers...)
	}
	slices.SortFunc(list, DeletedServer.compare)
	return list
}

// differences returns the services whose servers differ between m and o.
func (m deletedServers) differences(o deletedServers) (keys []ServiceKey) {
	for k := range m {
		if !slices.Equal(m[k], o[k]) {
			keys = append(keys, k)
		}
	}
	for k := range o {
		if m[k] == nil {
			keys = append(keys, k)
		}
	}
	return keys
}

// following returns m after a change of the operator's table at that time, and the services to merge again. edited has
// the new keys of port lists. The result is replicated, so it must not change within a feature level.
func (m deletedServers) following(before, after Table, edited map[ServiceKey]ServiceKey, at time.Time, spared Spared) (deletedServers, []ServiceKey) {
	if len(m)+len(spared) == 0 && !before.UsesDeleteDelay() && !after.UsesDeleteDelay() {
		return nil, nil
	}
	var keys []ServiceKey
	for have, want := range Unshared(before, after) {
		keys = append(keys, keyOf(have, want))
	}
	if !before.WithoutServices().Same(after.WithoutServices()) {
		keys = slices.AppendSeq(keys, maps.Keys(m))
	}
	changed := deletedServers{}
	for _, k := range keys {
		have, heir := before.Service(k), cmp.Or(edited[k], k)
		if have == nil {
			continue
		}
		servers := slices.Concat(m[k], newlyDeleted(have, after.Service(heir), at, spared))
		for i := range servers {
			servers[i].Service = heir
		}
		servers = slices.DeleteFunc(servers, func(one DeletedServer) bool { return !after.canKeep(one) })
		slices.SortFunc(servers, DeletedServer.compare)
		if !slices.Equal(servers, m[k]) {
			changed[k] = nil
			changed[heir] = servers
		}
	}
	if len(changed) == 0 {
		return m, keys
	}
	next := make(deletedServers, len(m))
	maps.Copy(next, m)
	maps.Copy(next, changed)
	maps.DeleteFunc(next, func(_ ServiceKey, servers []DeletedServer) bool { return len(servers) == 0 })
	next, shortened := next.limited()
	return next, append(keys, shortened...)
}

// newlyDeleted returns the destinations that a service loses with a delay. want may be nil.
func newlyDeleted(have, want *Service, at time.Time, spared Spared) (list []DeletedServer) {
	if want == nil {
		return nil
	}
	// A rollback may take away the key together with a server.
	written := cmp.Or(want.DeleteDelay, have.DeleteDelay)
	for _, d := range have.Destinations {
		delay := written.length()
		if written == 0 && spared.has(have.Key, d.Addr) {
			delay = DefaultDeleteDelay
		}
		if _, stays := want.find(d.Addr); !stays && delay != 0 {
			list = append(list, DeletedServer{Service: want.Key, Destination: d, Since: at.UTC(), Delay: delay})
		}
	}
	return list
}

// limited returns the newest MaxDeletedServers of m, and the services that lose the others.
func (m deletedServers) limited() (deletedServers, []ServiceKey) {
	excess := -MaxDeletedServers
	for _, servers := range m {
		excess += len(servers)
	}
	if excess <= 0 {
		return m, nil
	}
	list := m.list()
	slices.SortStableFunc(list, func(a, b DeletedServer) int {
		// A change that is only previewed has no time yet, and is the newest.
		if a.Since.IsZero() || b.Since.IsZero() {
			return b.Since.Compare(a.Since)
		}
		return a.Since.Compare(b.Since)
	})
	newest := groupDeleted(list[excess:])
	return newest, m.differences(newest)
}

// canKeep reports whether t lacks the server, and its settings and the service's allow it in a kernel with weight 0.
func (t Table) canKeep(server DeletedServer) bool {
	s := t.Service(server.Service)
	if s == nil || s.Scheduler == "dh" {
		return false
	}
	_, returned := s.find(server.Destination.Addr)
	alone := s.withOnly(server.Destination)
	_, mixed := alone.MixedFamilies()
	stopsSync := mixed && !t.sync.Disabled
	return !returned && !stopsSync && t.groups.checkForwarding(alone) == nil && t.checkSource(alone) == nil
}

func (s Service) withOnly(d Destination) *Service {
	s.Destinations = []Destination{d}
	return &s
}

// merged returns written with the servers of m. former is the previous result, which is outdated in the services stale.
func (m deletedServers) merged(written, former Table, stale []ServiceKey) Table {
	if len(m) == 0 {
		return written
	}
	slices.SortFunc(stale, ServiceKey.Compare)
	var changed []touched
	for _, k := range slices.Compact(stale) {
		changed = append(changed, touched{former.Service(k), written.Service(k).withDeleted(m[k], written.checks)})
	}
	return written.withServicesOf(former.withServices(changed))
}

// withDeleted returns s with further destinations. A deletion alone gives an equal service, so it must be a new object
// for Unshared to yield it.
func (s *Service) withDeleted(servers []DeletedServer, defined Checks) *Service {
	if len(servers) == 0 {
		return s
	}
	next := *s
	next.Destinations = slices.Clip(s.Destinations)
	for _, one := range servers {
		d := one.Destination
		// The table may have lost the server's checks together with the server.
		if s.withOnly(d).checkReferences(defined) != nil {
			d.Checks = NoChecks
		}
		next.Destinations = append(next.Destinations, d)
	}
	return new(next.Normalize())
}
