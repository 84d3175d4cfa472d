package keepalived

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// joinGateways returns a share for each of the sorted units, except that a NAT service joins the unit with the gateway of its
// real servers: replies that pass another director are lost.
func (c *converter) joinGateways(units []*unit) (list []share) {
	r := &c.router
	joined := map[*unit]*unit{}
	root := func(u *unit) *unit {
		for joined[u] != nil {
			u = joined[u]
		}
		return u
	}
	gatewaysOf := c.gateways()
	for _, s := range c.doc.Services {
		n, listed := r.vipIndex[s.Key.Addr]
		for _, d := range s.Destinations {
			if !listed || d.Forward != ipvs.Masq {
				continue
			}
			gateway, found := gatewaysOf(d.Addr.Addr())
			if own := r.vips[n].unit; found && root(own) != root(gateway.unit) {
				joined[root(own)] = root(gateway.unit)
				c.notes.add(Differs, gateway.at, "virtual_ipaddress", "%s seems to be the gateway of the real servers of %s, which uses NAT. Their replies must pass the same director, so %s and %s move together here, and a director must pass what both track. If it is no gateway, give them a group each", gateway.prefix.Addr(), s.Key, own.name, gateway.unit.name)
			}
		}
	}
	index := map[*unit]int{}
	for _, u := range units {
		if at, known := index[root(u)]; known {
			list[at] = append(list[at], u)
		} else {
			index[root(u)], list = len(list), append(list, share{u})
		}
	}
	return list
}

// gateways returns a function that finds the gateway of a real server: a VIP without services in its subnet. It finds
// none if several units have such a VIP, because each may have servers of its own.
func (c *converter) gateways() func(server netip.Addr) (address, bool) {
	served := map[netip.Addr]bool{}
	for _, s := range c.doc.Services {
		served[s.Key.Addr] = true
	}
	in, lengths := map[netip.Prefix]address{}, map[int]bool{} // an address without a unit stands for several
	for _, v := range c.router.tableVIPs() {
		a, subnet := v.prefix.Addr(), v.prefix.Masked()
		if served[a] {
			continue
		}
		if subnet.IsSingleIP() { // keepalived needs no length, so assume the usual one
			subnet, _ = a.Prefix(map[bool]int{true: 24, false: 64}[a.Is4()])
		}
		if earlier, twice := in[subnet]; twice && earlier.unit != v.unit {
			v.unit = nil
		}
		in[subnet], lengths[subnet.Bits()] = v, true
	}
	sorted := slices.Sorted(maps.Keys(lengths))
	return func(server netip.Addr) (address, bool) {
		for _, bits := range slices.Backward(sorted) {
			subnet, _ := server.Prefix(bits) // invalid for a length of the other family
			if v, found := in[subnet]; found {
				return v, v.unit != nil
			}
		}
		return address{}, false
	}
}

// noteDetours notes the NAT services whose replies may pass another director than their requests.
func (c *converter) noteDetours() {
	gatewaysOf := c.gateways()
	for _, s := range c.doc.Services {
		_, listed := c.router.vipIndex[s.Key.Addr]
		if slices.ContainsFunc(s.Destinations, func(d ipvs.Destination) bool {
			_, found := gatewaysOf(d.Addr.Addr())
			return d.Forward == ipvs.Masq && !(listed && found)
		}) {
			c.notes.add(Todo, c.places[s.Key], "virtual_server", "the service uses NAT, so the replies of its real servers must pass the owner of its address. If their gateway is a VIP, check that it is in the same group")
		}
	}
}
