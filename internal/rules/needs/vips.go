package needs

import (
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A vipIndex answers questions about the VIPs of a table.
type vipIndex struct {
	all      map[netip.Addr]bool
	subnets  []subnet            // at most maxSubnets
	balanced map[netip.Addr]bool // the addresses of services; nil until it is needed
}

// A subnet is one to which a VIP gives its owner a route.
type subnet struct {
	prefix  netip.Prefix
	network string
}

func (l *list) indexed() *vipIndex {
	if l.vips != nil {
		return l.vips
	}

	x := &vipIndex{all: map[netip.Addr]bool{}}
	for _, v := range l.table.AllVIPs() {
		x.all[v.Prefix.Addr()] = true
		if !v.Prefix.IsSingleIP() {
			x.addSubnet(v.Prefix.Masked(), v.Network)
		}
		for _, r := range v.Routes.Items() {
			to, _, _ := r.Key(v.Prefix.Addr())
			x.addSubnet(to, v.Network)
		}
	}
	l.vips = x
	return x
}

func (x *vipIndex) addSubnet(prefix netip.Prefix, network string) {
	if len(x.subnets) < maxSubnets {
		x.subnets = appendNew(x.subnets, subnet{prefix, network})
	}
}

// networksTo returns the networks whose VIPs have the narrowest route to a.
func (x *vipIndex) networksTo(a netip.Addr) (networks []string) {
	bits := 0
	for _, s := range x.subnets {
		if !s.prefix.Contains(a) || s.prefix.Bits() < bits {
			continue
		}
		if s.prefix.Bits() > bits {
			bits = s.prefix.Bits()
			networks = nil
		}
		networks = appendNew(networks, s.network)
	}
	return networks
}

// balances reports whether a service of t has the address a.
func (x *vipIndex) balances(t ipvs.Table, a netip.Addr) bool {
	if x.balanced == nil {
		x.balanced = map[netip.Addr]bool{}
		for s := range t.Services() {
			x.balanced[s.Key.Addr] = true
		}
	}
	return x.balanced[a]
}
