package ipvs

import (
	"cmp"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"time"
)

// Drain is an operator's request that a real server gets no new connections. Drains are separate
// from the table, so a new table does not change them, and they may name a server that the table
// does not have.
type Drain struct {
	Address netip.Addr `json:"address"`
	Port    uint16     `json:"port,omitzero"`    // 0 = every port
	Service ServiceKey `json:"service,omitzero"` // the zero value = every service
	Reason  string     `json:"reason,omitempty"` // for people; at most MaxComment bytes
	By      string     `json:"by,omitempty"`     // who asked, for people; at most 128 bytes
	Since   time.Time  `json:"since,omitzero"`   // when the operator asked
	Only    ScopeText  `json:"only,omitempty"`   // only the services in this scope, also later ones; empty = no limit

	// Name is that of the machine whose drain this is a part of, at most MaxName bytes. The parts end together, and the
	// cluster adds one for each address that the name gains.
	Name string `json:"name,omitempty"`

	// Deadline is the time after Since at which the server's connections end.
	Deadline Deadline `json:"deadline,omitzero"`
	// Ended means that the deadline has passed, and the kernels lack the server. The cluster sets it.
	Ended bool `json:"ended,omitzero"`
}

// Target identifies the object of a drain. It is comparable.
type Target struct {
	Address netip.Addr `json:"address"`
	Port    uint16     `json:"port,omitzero"`    // 0 = every port
	Service ServiceKey `json:"service,omitzero"` // the zero value = every service
	Only    ScopeText  `json:"only,omitempty"`   // see Drain
}

// Target returns the identity of d.
func (d Drain) Target() Target { return Target{d.Address, d.Port, d.Service, d.Only} }

// String names the server, and the service or the scope to which t is limited.
func (t Target) String() string {
	name := t.Address.String()
	if t.Port != 0 {
		name = netip.AddrPortFrom(t.Address, t.Port).String()
	}
	if t.Service != (ServiceKey{}) {
		name += " in " + t.Service.String()
	}
	if t.Only != "" {
		name += " in " + string(t.Only)
	}
	return name
}

// Covers reports whether t includes the destination addr of the service k.
func (t Target) Covers(k ServiceKey, addr netip.AddrPort) bool {
	return t.Address == addr.Addr() && (t.Port == 0 || t.Port == addr.Port()) && (t.Service == ServiceKey{} || t.Service == k) &&
		t.Only.Scope().Has(k)
}

// Covered returns the services of t with a destination that target includes, in key
// order. It visits all services, unless target names one.
func (t Table) Covered(target Target) []ServiceKey {
	services := t.Services()
	if target.Service != (ServiceKey{}) {
		services = slices.Values([]*Service{t.Service(target.Service)})
	}

	var keys []ServiceKey
	r := reachOf(target)
	for s := range services {
		if s != nil && slices.ContainsFunc(s.Destinations, func(d Destination) bool { return r.covers(s.Key, d.Addr) }) {
			keys = append(keys, s.Key)
		}
	}
	return keys
}

// A reach is a Target that is compared with many destinations, and so has its scope parsed.
type reach struct {
	Target
	scope Scope
	ended bool
}

func reachOf(t Target) reach { return reach{Target: t, scope: t.Only.Scope()} }

func (r reach) covers(k ServiceKey, addr netip.AddrPort) bool {
	r.Only = ""
	return r.Covers(k, addr) && r.scope.Has(k)
}

// compare orders by address, port, service and scope.
func (t Target) compare(o Target) int {
	if c := compareAddrPort(netip.AddrPortFrom(t.Address, t.Port), netip.AddrPortFrom(o.Address, o.Port)); c != 0 {
		return c
	}
	return cmp.Or(t.Service.Compare(o.Service), cmp.Compare(t.Only, o.Only))
}

// Validate reports all invalid fields of d.
func (d Drain) Validate() error {
	var f fields
	f.add("address", CheckUnicast(d.Address))
	if d.Service != (ServiceKey{}) {
		f.add("service", d.Service.Validate())
	}
	if d.Only != "" {
		_, err := ParseScope(string(d.Only))
		f.add("only", err)
	}
	f.add("name", CheckText(d.Name, MaxName))
	f.add("reason", CheckText(d.Reason, MaxComment))
	f.add("by", CheckText(d.By, 128))
	f.add("deadline", d.Deadline.After.check(MaxTimeout))
	if d.Ended && !d.Deadline.Set {
		f.addf("ended", "needs a deadline")
	}
	return f.err()
}

// Drains are the drained real servers. The value is immutable. The zero value has none.
// Those of an Effective also cover its deleted servers, which List and Find leave out.
type Drains struct {
	list      []Drain // sorted by target
	addresses map[netip.Addr]bool
	reaches   map[Target][]reach // by their target without Only
	named     bool
	deleted   deletedServers
}

// DrainsOf returns the drains in list. If two have the same target, the last one wins. The error
// matches ErrInvalid.
func DrainsOf(list ...Drain) (Drains, error) { return DrainsUpTo(MaxDrains, list...) }

// DrainsUpTo is DrainsOf with another limit than MaxDrains.
func DrainsUpTo(limit int, list ...Drain) (Drains, error) {
	var d Drains
	for _, one := range list {
		if err := one.Validate(); err != nil {
			return Drains{}, named("drain "+one.Target().String(), err)
		}
		i, found := slices.BinarySearchFunc(d.list, one.Target(), func(d Drain, t Target) int { return d.Target().compare(t) })
		if found {
			d.list[i] = one
		} else {
			d.list = slices.Insert(d.list, i, one)
		}
	}
	if len(d.list) > limit {
		return Drains{}, invalidf("%d drained servers, the limit is %d: undrain those that are back", len(d.list), limit)
	}
	if len(d.list) > 0 {
		d.addresses, d.reaches = map[netip.Addr]bool{}, map[Target][]reach{}
	}
	for _, one := range d.list {
		r, unscoped := reachOf(one.Target()), Target{Address: one.Address, Port: one.Port, Service: one.Service}
		r.ended = one.Ended
		d.addresses[one.Address], d.reaches[unscoped] = true, append(d.reaches[unscoped], r)
		d.named = d.named || one.Name != ""
	}
	return d, nil
}

// following returns d with the drains of each edited port list under its new key.
func (d Drains) following(edited map[ServiceKey]ServiceKey) Drains {
	if len(d.list) == 0 || len(edited) == 0 {
		return d
	}
	list := slices.Clone(d.list)
	for i, one := range list {
		list[i].Service = cmp.Or(edited[one.Service], one.Service)
		list[i].Only = one.Only.following(edited)
	}
	return d.withList(list)
}

// withList returns d with an edited copy of its list, whose drains are as valid and as many as before.
func (d Drains) withList(list []Drain) Drains {
	if next, err := DrainsUpTo(len(list), list...); err == nil {
		next.deleted = d.deleted
		return next
	}
	return d
}

// List returns the drains, sorted by target. It must not be modified.
func (d Drains) List() []Drain { return d.list }

// Find returns the drain with that target.
func (d Drains) Find(t Target) (Drain, bool) {
	i, found := slices.BinarySearchFunc(d.list, t, func(d Drain, t Target) int { return d.Target().compare(t) })
	if !found {
		return Drain{}, false
	}
	return d.list[i], true
}

// Cover reports whether the destination addr of the service k is drained.
func (d Drains) Cover(k ServiceKey, addr netip.AddrPort) bool {
	if _, deleted := d.DeletedAt(k, addr); deleted {
		return true
	}
	for range d.covering(k, addr) {
		return true
	}
	return false
}

// covering yields the drains that cover a destination, in their order. Its time does not grow with the server's drains in
// other services or on other ports.
func (d Drains) covering(k ServiceKey, addr netip.AddrPort) iter.Seq[reach] {
	return func(yield func(reach) bool) {
		if !d.addresses[addr.Addr()] {
			return
		}
		for _, port := range slices.Compact([]uint16{0, addr.Port()}) {
			for _, service := range [...]ServiceKey{{}, k} {
				for _, r := range d.reaches[Target{Address: addr.Addr(), Port: port, Service: service}] {
					if r.scope.Has(k) && !yield(r) {
						return
					}
				}
			}
		}
	}
}

// ended reports whether the deadline of a drain of the destination has passed.
func (d Drains) ended(k ServiceKey, addr netip.AddrPort) bool {
	for r := range d.covering(k, addr) {
		if r.ended {
			return true
		}
	}
	return false
}

// Covered returns what Table.Covered does for each drain, in one visit to all services.
func (d Drains) Covered(t Table) map[Target][]ServiceKey {
	covered := map[Target][]ServiceKey{}
	if len(d.list) == 0 {
		return covered
	}
	for s := range t.Services() {
		for _, one := range s.Destinations {
			for r := range d.covering(s.Key, one.Addr) {
				if keys := covered[r.Target]; len(keys) == 0 || keys[len(keys)-1] != s.Key {
					covered[r.Target] = append(keys, s.Key)
				}
			}
		}
	}
	return covered
}

// Named reports whether a drain has a Name.
func (d Drains) Named() bool { return d.named }

// Covering returns a drain that covers the destination addr of the service k: the one that ends soonest, or the first
// if none has a deadline.
func (d Drains) Covering(k ServiceKey, addr netip.AddrPort) (drain Drain, found bool) {
	if server, deleted := d.DeletedAt(k, addr); deleted {
		drain, found = server.Drain(), true
	}
	for r := range d.covering(k, addr) {
		if one, _ := d.Find(r.Target); !found || one.endsBefore(drain) {
			drain, found = one, true
		}
	}
	return drain, found
}

// String counts the drains.
func (d Drains) String() string { return fmt.Sprintf("%d drained servers", len(d.list)) }
