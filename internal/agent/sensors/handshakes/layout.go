package handshakes

import (
	"net/netip"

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

// namedPorts returns the TCP ports that a service names one by one. Most ports of a range may be closed by design.
func namedPorts(k ipvs.ServiceKey) (list []netip.AddrPort) {
	if k.FWMark != 0 || !k.Has(ipvs.TCP) {
		return nil
	}
	for _, r := range k.PortRanges() {
		if r.First == r.Last && r.First != 0 {
			list = append(list, netip.AddrPortFrom(k.Addr, r.First))
		}
	}
	return list
}
