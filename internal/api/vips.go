package api

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// MaxStatusVIPs is the maximum number of addresses in Status.VIPs.
const MaxStatusVIPs = 100

// VIPState is a virtual address of the table, and who has it. If Holders and Unknown are empty, no director has it.
type VIPState struct {
	Address  netip.Prefix `json:"address"`
	Network  string       `json:"network,omitempty"`
	Label    string       `json:"label,omitempty"`
	Group    string       `json:"group,omitempty"`   // of either kind; empty: the active director has it
	Implied  bool         `json:"implied,omitempty"` // by a service: the table has vips: auto
	Services int          `json:"services"`          // on this address
	Holders  []string     `json:"holders"`           // the directors that have it, or serve its anycast group
	Reserve  []string     `json:"reserve,omitempty"` // those that keep its group in reserve
	Unknown  []string     `json:"unknown,omitempty"` // those that may have it, but do not tell
}

// VIPStates returns the first virtual addresses of t, sorted, with their holders according to s.
func VIPStates(t ipvs.Table, s Status, limit int) []VIPState {
	vips := t.AllVIPs()
	vips = vips[:min(len(vips), limit)]
	services := make(map[netip.Addr]int, len(vips))
	for _, v := range vips {
		services[v.Prefix.Addr()] = 0
	}
	for service := range t.Services() {
		if n, wanted := services[service.Key.Addr]; wanted {
			services[service.Key.Addr] = n + 1
		}
	}
	views := map[string][]NodeStatus{}
	nodesFor := func(group string) []NodeStatus {
		if views[group] == nil {
			for _, n := range s.Nodes {
				views[group] = append(views[group], n.For(group))
			}
		}
		return views[group]
	}
	list := make([]VIPState, len(vips))
	for i, v := range vips {
		a := v.Prefix.Addr()
		state := VIPState{Address: v.Prefix, Network: v.Network, Label: v.Label, Services: services[a], Holders: []string{}}
		switch g := t.GroupOf(a); {
		case g == nil:
			state.Implied = !t.ListsVIPs()
			state.findHolders(nodesFor(DefaultGroup), s.Serving, s.VIPCount)
		case g.Everywhere:
			state.Group = g.Name
			state.findServers(s)
		default:
			state.Group = g.Name
			state.findHolders(nodesFor(g.Name), s.Owner(g.Name), len(g.VIPs))
		}
		list[i] = state
	}
	return list
}

// findHolders adds the directors that have an address of the default group, or of a group with one owner. The group has
// count addresses.
func (v *VIPState) findHolders(nodes []NodeStatus, owner *Serving, count int) {
	for _, n := range nodes {
		switch partial := n.VIPCount > len(n.VIPs); {
		case n.Role != RoleDirector:
		case n.State == StateUnreachable:
			if owner == nil || owner.Node == n.Name { // otherwise another has the lease
				v.Unknown = append(v.Unknown, n.Name)
			}
		case partial && n.VIPCount == count, slices.Contains(n.VIPs, v.Address.Addr()):
			v.Holders = append(v.Holders, n.Name)
		case partial:
			v.Unknown = append(v.Unknown, n.Name)
		}
	}
}

// findServers adds the directors that announce an anycast address.
func (v *VIPState) findServers(s Status) {
	if i := slices.IndexFunc(s.Groups, func(g GroupSummary) bool { return g.Name == v.Group }); i >= 0 {
		g := s.Groups[i]
		v.Holders, v.Reserve, v.Unknown = append(v.Holders, g.Serving...), append(v.Reserve, g.Reserve...), append(v.Unknown, g.Unknown...)
	}
}
