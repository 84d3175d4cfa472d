package clients

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// Default returns the summary of the group default, without its addresses.
func Default(s api.Status) api.GroupSummary {
	g := api.GroupSummary{
		Name: api.DefaultGroup, OneOwner: true, Owner: s.Serving, VIPCount: s.VIPCount,
		VIPs: []netip.Addr{}, Serving: []string{}, Reserve: []string{}, Withdrawn: []string{}, Unknown: []string{},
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
	return g
}

// FactsOf returns what the nodes and the faults of s say about g. groupOf returns the name of an address's group.
func FactsOf(s api.Status, g api.GroupSummary, groupOf func(netip.Addr) string) Facts {
	f := Facts{Group: g, Faults: FaultsOf(s.Faults, g.Name, groupOf)}
	carriers := g.Serving
	if len(carriers) == 0 {
		carriers = g.Reserve
	}
	for _, n := range s.Nodes {
		if !slices.Contains(carriers, n.Name) || n.State == api.StateUnreachable {
			continue
		}
		d := DirectorOf(n, g.Name, groupOf)
		for _, t := range d.Track {
			switch check := (Check{Kind: t.Kind, Primary: t.Primary, NeverPassed: t.NeverPassed}); {
			case t.Optional:
			case t.State == api.TrackedFailing:
				check.Failure = cmp.Or(t.Cause, t.Kind+" "+t.Name+" does not pass")
				d.Checks = append(d.Checks, check)
			case t.State == api.TrackedPassing:
				d.Checks = append(d.Checks, check)
			}
		}
		for _, signs := range n.Signs {
			if signs.Group != g.Name {
				continue
			}
			d.Listens, d.Silent, d.Unanswered = signs.Listens, signs.Silent, signs.Unanswered
			d.ServesPort = signs.ServesPort
			d.Refuted = signs.Refuted
			d.Replies = signs.Replies
			d.ProgramReplies = signs.ProgramReplies
			if signs.Unstarted != "" {
				d.Checks = append(d.Checks, Check{Kind: "exec", Failure: signs.Unstarted, Unstarted: true})
			}
			if signs.ClosedPort != "" {
				d.Checks = append(d.Checks, Check{Kind: "process", Failure: signs.ClosedPort, PortClosed: true, Reconfigured: signs.Reconfigured, StaysClosed: signs.StaysClosed})
			}
		}
		f.Directors = append(f.Directors, d)
	}
	return f
}

// DirectorOf returns the part of a director's report that concerns the named group.
func DirectorOf(n api.NodeStatus, group string, groupOf func(netip.Addr) string) Director {
	d := Director{NodeStatus: n.For(group)}
	d.Unserved = slices.DeleteFunc(slices.Clone(d.Unserved), func(u api.Unserved) bool {
		return u.Service.FWMark == 0 && groupOf(u.Service.Addr) != group
	})
	d.OccupiedVIPs = slices.DeleteFunc(slices.Clone(d.OccupiedVIPs), func(a netip.Addr) bool { return groupOf(a) != group })
	if n.Measurement != nil {
		d.Ports = slices.DeleteFunc(slices.Clone(n.Measurement.Ports), func(p api.Port) bool { return p.Group != group })
	}
	return d
}

// FaultsOf returns the faults that count for the named group.
func FaultsOf(faults []api.Fault, group string, groupOf func(netip.Addr) string) []api.Fault {
	return slices.DeleteFunc(slices.Clone(faults), func(f api.Fault) bool {
		subject := cmp.Or(f.Address, f.Service.Addr)
		switch {
		case f.Group != "":
			return f.Group != group
		case !f.Groups.IsZero():
			return !f.Concerns(group)
		case subject.IsValid():
			// A fault names only the first of its subjects.
			return groupOf(subject) != group && f.More == 0
		case f.Severity == api.Outage:
			// The agent gives each other group an outage of its own.
			return group != api.DefaultGroup
		}
		return false
	})
}

// FailsEverywhere returns api.Fault.Everywhere for a fault of s.
func FailsEverywhere(s api.Status, f api.Fault) string {
	group, where := cmp.Or(f.Group, api.DefaultGroup), "every director"
	if f.Severity != api.Outage || f.Code != string(fault.Tracked) || s.Owner(group) == nil {
		return ""
	}
	kind, heard := kindOfCheck(s, f), 0
	mayBeWrong := kind != "process" && kind != "unit"
	fails := func(t api.Tracked) bool {
		return t.Kind == kind && t.State == api.TrackedFailing && !t.Optional && !t.Primary && t.Concerns(group)
	}
	for _, n := range s.Nodes {
		switch {
		case n.Role != api.RoleDirector:
		case n.State == api.StateUnreachable:
			where = "every reachable director"
		case !slices.ContainsFunc(n.Track, fails):
			return ""
		default:
			heard++
			mayBeWrong = mayBeWrong || slices.ContainsFunc(n.Track, func(t api.Tracked) bool { return fails(t) && t.NeverPassed })
		}
	}
	// The name of the last director's program is hardly wrong if its check has passed before.
	if heard == 1 && !mayBeWrong {
		return ""
	}
	return where
}

// kindOfCheck returns the kind of the tracked check that causes f, or "".
func kindOfCheck(s api.Status, f api.Fault) string {
	for _, n := range s.Nodes {
		if i := slices.IndexFunc(n.Track, func(t api.Tracked) bool { return t.Cause == f.Message }); i >= 0 {
			return n.Track[i].Kind
		}
	}
	return ""
}
