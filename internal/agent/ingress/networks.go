package ingress

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
)

// Networks implements cluster.Config.Networks. p may be nil.
func (p *Placement) Networks() map[string]cluster.Network {
	if p == nil {
		return nil
	}
	return p.networks
}

// Unused reports whether it is known that no address needs that interface. One that names none may need any. p may be nil.
func (p *Placement) Unused(link string) bool { return p != nil && p.links[link]|p.links[""] == 0 }

// networksOf returns the interfaces of the addresses, each with the next hops of their routes.
func networksOf(addresses []vip.Address) map[string]cluster.Network {
	networks := map[string]cluster.Network{}
	for _, a := range addresses {
		n := networks[a.Interface]
		for _, r := range a.Routes.Items() {
			list := &n.NextHops
			if to, _, _ := r.Key(a.Addr()); to.Bits() == 0 {
				list = &n.Gateways
			}
			if r.Via.IsValid() && !slices.Contains(*list, r.Via) {
				*list = append(*list, r.Via)
			}
		}
		networks[a.Interface] = n
	}
	return networks
}
