package handshakes

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxAddresses is the number of addresses that are watched.
const maxAddresses = 4096

// A layout has what a Watcher needs to know about a table. Its maps are never modified.
type layout struct {
	table ipvs.Table
	// addresses has the group of each watched address, and groups one address of each of those groups.
	addresses map[netip.Addr]string
	groups    map[string]netip.Addr
	marks     map[ipvs.Family][]ipvs.ServiceKey

	udpServices, omitted int
}

// layoutOf watches the VIPs, and then the addresses of services that another program brings to the directors.
func layoutOf(t ipvs.Table) layout {
	l := layout{table: t, addresses: map[netip.Addr]string{}, groups: map[string]netip.Addr{}, marks: map[ipvs.Family][]ipvs.ServiceKey{}}
	omitted := map[netip.Addr]bool{}
	watch := func(a netip.Addr) {
		if _, known := l.addresses[a]; !known && len(l.addresses) == maxAddresses {
			omitted[a] = true
		} else if !known {
			l.addresses[a] = t.GroupName(a)
			l.groups[l.addresses[a]] = a
		}
	}

	for _, v := range t.AllVIPs() {
		watch(v.Prefix.Addr().WithZone(""))
	}
	for s := range t.Services() {
		switch {
		case s.Key.FWMark != 0:
			l.marks[s.Key.Family] = append(l.marks[s.Key.Family], s.Key)
		case s.Key.Has(ipvs.TCP):
			watch(s.Key.Addr)
		}
		if s.Key.Has(ipvs.UDP) {
			l.udpServices++
		}
	}

	l.omitted = len(omitted)
	return l
}

// serviceFor returns the key of the service that has a port, or the zero value.
func (l layout) serviceFor(at netip.AddrPort) ipvs.ServiceKey {
	if s := l.table.ServiceFor(ipvs.TCP, at); s != nil {
		return s.Key
	}
	return ipvs.ServiceKey{}
}

// names reports whether a service names a port by itself. Most ports of a range may be closed by design.
func names(k ipvs.ServiceKey, at netip.AddrPort) bool {
	return k != ipvs.ServiceKey{} && slices.ContainsFunc(k.PortRanges(), func(r ipvs.PortRange) bool { return r.First == at.Port() && r.Last == r.First })
}

// servicesFor returns the services that may get the clients of a port: the one that has it, or those of all marks.
func (l layout) servicesFor(at netip.AddrPort) (list []*ipvs.Service) {
	if s := l.table.ServiceFor(ipvs.TCP, at); s != nil {
		return []*ipvs.Service{s}
	}
	for _, k := range l.marks[ipvs.FamilyOf(at.Addr())] {
		list = append(list, l.table.Service(k))
	}
	return list
}
