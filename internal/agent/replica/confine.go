package replica

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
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

// overreach describes how a change of the services in granted takes an address from the others, or changes their
// hosts, or returns "".
func overreach(granted ipvs.Scope, before, after ipvs.Table) string {
	if len(granted) == 0 {
		return ""
	}
	return cmp.Or(firstSNAT(before, after), foreignSource(granted, before, after))
}

// firstSNAT describes a change that turns source NAT on, or adds the first pool, or returns "".
func firstSNAT(before, after ipvs.Table) string {
	const remedy = "add the first one with a token without limits, or on a node"
	switch {
	case after.UsesSNAT() && !before.UsesSNAT():
		return "may not add the table's first snat, which changes the directors' sysctls and connection tracking for all services; " + remedy
	case after.UsesSNATPool() && !before.UsesSNATPool():
		return "may not add the table's first snat with several addresses, which changes conntrack's sysctls for all services; " + remedy
	}
	return ""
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
			for _, a := range have.SNAT.Addresses() {
				had[a] = true
			}
		}
	}
	for _, want := range ipvs.Unshared(before, after) {
		if want == nil {
			continue
		}
		for _, a := range want.SNAT.Addresses() {
			if a != want.Key.Addr && !had[a] && !granted.Covers(ipvs.Scope{{Prefix: netip.PrefixFrom(a, a.BitLen())}}) {
				return fmt.Sprintf("may not use %s for the snat of %s, because that address is outside %s; write snat: auto", a, want.Key, granted)
			}
		}
	}
	return ""
}

// LocalNames implements api.Agent.
func (r *Replica) LocalNames() ipvs.LocalNames { return r.State().LocalNames() }
