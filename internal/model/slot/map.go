package slot

import (
	"maps"
	"net/netip"
	"slices"
)

// A Map says which slot each group and each address is in. It is immutable. A nil Map is that of a cluster in which
// everything is in Default.
type Map struct {
	names   [Count]string
	homes   map[netip.Addr]ID
	waiting []netip.Addr
	since   uint64

	inUse, usable Set
}

// NewMap returns a Map. names has the group of each slot but Default, homes the slot of each address of these groups,
// and waiting the addresses that are changing groups since the log entry since. NewMap keeps homes.
func NewMap(names [Count]string, homes map[netip.Addr]ID, waiting []netip.Addr, since uint64) *Map {
	m := &Map{names: names, homes: homes, waiting: slices.SortedFunc(slices.Values(waiting), netip.Addr.Compare), since: since, usable: Of(Default)}
	m.names[Default] = DefaultName
	for id, name := range m.names {
		m.inUse = m.inUse.With(ID(id), name != "")
	}
	for a := range homes {
		if id := m.Of(a); id != Waiting {
			m.usable |= Of(id)
		}
	}
	return m
}

// InUse returns Default and the slots of all groups.
func (m *Map) InUse() Set {
	if m == nil {
		return Of(Default)
	}
	return m.inUse
}

// Usable returns Default and the slots that have an address which does not wait.
func (m *Map) Usable() Set {
	if m == nil {
		return Of(Default)
	}
	return m.usable
}

// Name returns the name of the group in a slot, or "".
func (m *Map) Name(id ID) string {
	switch {
	case id == Default:
		return DefaultName
	case m == nil || id >= Count:
		return ""
	}
	return m.names[id]
}

// Named returns the slot of the group with that name, which may be DefaultName.
func (m *Map) Named(name string) (ID, bool) {
	for id := range m.InUse().All() {
		if m.Name(id) == name {
			return id, true
		}
	}
	return Default, false
}

// Home returns the slot of the group that has a, even while a waits. It is Default for all other addresses.
func (m *Map) Home(a netip.Addr) ID {
	if m == nil {
		return Default
	}
	return m.homes[a]
}

// Of is like Home, but returns Waiting for an address that is changing groups.
func (m *Map) Of(a netip.Addr) ID {
	if _, waits := slices.BinarySearchFunc(m.Waiting(), a, netip.Addr.Compare); waits {
		return Waiting
	}
	return m.Home(a)
}

// Addresses returns the sorted addresses of the group in a slot other than Default, with those that wait.
func (m *Map) Addresses(id ID) []netip.Addr {
	if m == nil {
		return nil
	}
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(m.homes), netip.Addr.Compare), func(a netip.Addr) bool { return m.homes[a] != id })
}

// Waiting returns the sorted addresses that are changing groups. Some may have left the table, or have become anycast
// addresses. The result must not be modified.
func (m *Map) Waiting() []netip.Addr {
	if m == nil {
		return nil
	}
	return m.waiting
}

// Since returns the log index of the last change that made an address wait, or 0 if none waits.
func (m *Map) Since() uint64 {
	if len(m.Waiting()) == 0 {
		return 0
	}
	return m.since
}
