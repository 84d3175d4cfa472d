package replica

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// confine refuses a change that touches only the services in granted, and still harms the others. The empty scope
// allows everything.
func confine(granted ipvs.Scope, before, after ipvs.Table, plan api.Plan) error {
	if len(granted) == 0 {
		return nil
	}
	if i := slices.IndexFunc(plan.Warnings, func(w api.Warning) bool { return w.Blocks && w.Code == impact.NodeAddress }); i >= 0 {
		return api.NewProblem(api.Forbidden, "may not cut off a member, even with --force: "+plan.Warnings[i].Message)
	}
	if clash := overreach(granted, before, after); clash != "" {
		return api.NewProblem(api.Forbidden, clash)
	}
	return nil
}

// overreach describes how a change of the services in granted takes an address or a name from the others, or changes their
// hosts, or returns "".
func overreach(granted ipvs.Scope, before, after ipvs.Table) string {
	if len(granted) == 0 {
		return ""
	}
	return cmp.Or(firstSNAT(before, after), foreignSource(granted, before, after), nameClash(granted, before, after))
}

// firstSNAT describes a change that turns source NAT on, or returns "".
func firstSNAT(before, after ipvs.Table) string {
	if before.UsesSNAT() || !after.UsesSNAT() {
		return ""
	}
	return "may not add the table's first snat, which changes the directors' sysctls and connection tracking for all services; " +
		"add the first one with a token without limits, or on a node"
}

// foreignSource describes a new address for source NAT outside granted, or returns "". It would become a VIP, or use
// up the ports of another team's.
func foreignSource(granted ipvs.Scope, before, after ipvs.Table) string {
	if !after.UsesSNAT() {
		return ""
	}
	had := map[netip.Addr]bool{}
	for have := range ipvs.Unshared(before, after) {
		if have != nil {
			had[have.SNAT.Address] = true
		}
	}
	for _, want := range ipvs.Unshared(before, after) {
		if want == nil {
			continue
		}
		if a := want.SNAT.Address; a.IsValid() && a != want.Key.Addr && !had[a] && !granted.Covers(ipvs.Scope{{Prefix: netip.PrefixFrom(a, a.BitLen())}}) {
			return fmt.Sprintf("may not use %s for the snat of %s, because that address is outside %s; write snat: auto", a, want.Key, granted)
		}
	}
	return ""
}

// nameClash describes a new name in granted that already stands for one service or one server outside, or returns "".
func nameClash(granted ipvs.Scope, before, after ipvs.Table) string {
	const harm = "; commands that use the name would fail, so choose another"
	services, servers := map[string]bool{}, map[string][]netip.AddrPort{}
	for have, want := range ipvs.Unshared(before, after) {
		if want == nil {
			continue
		}
		if have == nil {
			have = &ipvs.Service{}
		}
		if want.Name != "" && want.Name != have.Name {
			services[want.Name] = true
		}
		for _, d := range want.Destinations {
			if old, _ := have.Destination(d.Addr); d.Name != "" && d.Name != old.Name {
				servers[d.Name] = append(servers[d.Name], d.Addr)
			}
		}
	}
	if len(services)+len(servers) == 0 {
		return ""
	}
	clashes := map[string]string{}
	bearers := map[string][]ipvs.ServiceKey{}
	meanings := map[string]netip.AddrPort{}
	for s := range before.Services() {
		if services[s.Name] {
			bearers[s.Name] = append(bearers[s.Name], s.Key)
		}
		for _, d := range s.Destinations {
			switch first, known := meanings[d.Name]; {
			case servers[d.Name] == nil:
			case known && first != d.Addr: // commands already need the service with this name
				delete(servers, d.Name)
				delete(clashes, d.Name)
			default:
				meanings[d.Name] = d.Addr
				if !granted.Has(s.Key) && slices.ContainsFunc(servers[d.Name], func(a netip.AddrPort) bool { return a != d.Addr }) {
					clashes[d.Name] = fmt.Sprintf("may not name a server %q, as %s of %s is named", d.Name, d.Addr, s.Key)
				}
			}
		}
	}
	for name, keys := range bearers {
		if len(keys) == 1 && !granted.Has(keys[0]) { // with more, commands already need the key
			return fmt.Sprintf("may not name a service %q, as %s is named", name, keys[0]) + harm
		}
	}
	for _, clash := range clashes {
		return clash + harm
	}
	return ""
}
