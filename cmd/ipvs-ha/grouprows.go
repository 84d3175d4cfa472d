package main

import (
	"cmp"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

// groupsOf returns the groups as the page lists them: default is the first, if it has VIPs.
func groupsOf(s api.Status) []api.GroupSummary {
	if s.VIPCount == 0 {
		return slices.Clone(s.Groups)
	}
	g := api.GroupSummary{Name: api.DefaultGroup, OneOwner: true, Owner: s.Serving, VIPCount: s.VIPCount}
	for _, v := range s.VIPs {
		if v.Group == "" {
			g.VIPs = append(g.VIPs, v.Address.Addr())
		}
	}
	// In a pair, the heartbeats prove that a director serves, even without its report.
	heard := s.Serving != nil && slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Pair != nil })
	for _, n := range s.Nodes {
		switch {
		case n.Serving != nil, heard && s.Serving.Node == n.Name:
			g.Serving = append(g.Serving, n.Name)
		case n.State == api.StateUnreachable && n.Role == api.RoleDirector:
			g.Unknown = append(g.Unknown, n.Name)
		case n.State == api.StateStandby && n.Eligible:
			g.Standby = append(g.Standby, n.Name)
		}
	}
	return append([]api.GroupSummary{g}, s.Groups...)
}

const inDoubt = "in doubt"

// doubts are the faults because of which some clients of a serving director may get nothing.
var doubts = []fault.Code{fault.VIPNoListener, fault.VIPPortsClosed, fault.VIPContested, fault.VIPWaits, fault.NoHealthyServer}

// starts are the faults of an owner whose program does not answer yet.
var starts = []fault.Code{fault.HookWaits, fault.Starting}

// groupState says what the clients of a group get, in the page's words.
func groupState(s api.Status, g api.GroupSummary) string {
	own := slices.DeleteFunc(slices.Clone(s.Faults), func(f api.Fault) bool { return groupOfFault(s, f) != g.Name })
	outage := api.Status{Faults: own}.Outage()
	onOwner := func(f api.Fault) bool {
		return len(f.Nodes) == 0 || slices.ContainsFunc(f.Nodes, func(n string) bool { return slices.Contains(g.Serving, n) })
	}
	starting := func(f api.Fault) bool {
		return slices.Contains(starts, fault.Code(f.Code)) && onOwner(f) && f.Concerns(g.Name)
	}
	doubtful := func(f api.Fault) bool {
		mayConcern := groupOfFault(s, f) == g.Name || f.More > 0 && f.Concerns(g.Name) // it names only its first subject
		return slices.Contains(doubts, fault.Code(f.Code)) && onOwner(f) && mayConcern
	}
	switch {
	case outage != nil && failsEverywhere(s, *outage) != "":
		return "check fails"
	case outage != nil, s.Judgement != nil && s.Judgement.Service == api.ServiceNone:
		return "outage"
	case len(g.Waiting) > 0, g.Owner != nil && g.Owner.VIPsWait, slices.ContainsFunc(s.Faults, starting):
		return "waiting"
	case len(g.Serving) == 0:
		return "unknown"
	case slices.ContainsFunc(s.Faults, doubtful):
		return inDoubt
	}
	return "served"
}

// groupOfFault returns the name of the group that has the subject of f.
func groupOfFault(s api.Status, f api.Fault) string {
	for _, g := range s.Groups {
		if slices.Contains(g.VIPs, cmp.Or(f.Address, f.Service.Addr)) {
			return g.Name
		}
	}
	return cmp.Or(f.Group, api.DefaultGroup)
}

// rowsShowVIPs reports whether the groups' rows name every VIP with its holder.
func rowsShowVIPs(s api.Status) bool {
	return !slices.ContainsFunc(groupsOf(s), func(g api.GroupSummary) bool {
		astray := func(v api.VIPState) bool {
			return slices.Contains(g.VIPs, v.Address.Addr()) && !slices.Equal(v.Holders, g.Serving)
		}
		return !g.OneOwner || g.VIPCount > 1 || slices.ContainsFunc(s.VIPs, astray)
	})
}
