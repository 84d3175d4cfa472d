package impact

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// An OwnPort is a TCP port at which a member listens.
type OwnPort struct {
	At   netip.AddrPort
	UDP  bool   // as well
	Name string // such as "the cluster port of d1"
}

// MayTakePorts reports whether a change adds a port list, or any service at the address of one of the ports.
func MayTakePorts(before, after ipvs.Table, ports []OwnPort) bool {
	for have, want := range ipvs.Unshared(before, after) {
		if have == nil && (want.Key.IsList() || slices.ContainsFunc(ports, func(p OwnPort) bool { return p.At.Addr() == want.Key.Addr })) {
			return true
		}
	}
	return false
}

// OfOwnPorts warns of the services to which a change gives one of the ports. If strict is set, a port list blocks it.
func OfOwnPorts(before, after ipvs.Table, ports []OwnPort, strict bool) []api.Warning {
	var takers []ipvs.ServiceKey
	taken := map[ipvs.ServiceKey][]string{}
	for _, p := range ports {
		for _, protocol := range []ipvs.Protocol{ipvs.TCP, ipvs.UDP} {
			have, want := before.ServiceFor(protocol, p.At), after.ServiceFor(protocol, p.At)
			if want == nil || protocol == ipvs.UDP && !p.UDP || have != nil && have.Key.IsList() == want.Key.IsList() {
				continue
			}
			if taken[want.Key] == nil {
				takers = append(takers, want.Key)
			}
			taken[want.Key] = slices.Compact(append(taken[want.Key], p.Name+" ("+p.At.String()+")"))
		}
	}
	var w warnings
	for _, k := range takers {
		w.add(k, api.Warning{Code: NodeAddress, Blocks: strict && k.IsList(), Message: "it takes " + shorten.Sentence(taken[k], maxNamed, shorten.Of) +
			", which can cut that member off; use other ports, or a VIP"})
	}
	return w.list("service")
}
