package clients

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// Complete returns the status of an older agent with the fields that say what each group's clients get. Any other
// status stays as it is. services should list those with faults first, and may be empty.
func Complete(s api.Status, services []api.ServiceState) api.Status {
	if s.Default != nil {
		return s
	}
	groupOf := func(a netip.Addr) string {
		if i := slices.IndexFunc(s.Groups, func(g api.GroupSummary) bool { return slices.Contains(g.VIPs, a) }); i >= 0 {
			return s.Groups[i].Name
		}
		return api.DefaultGroup
	}
	s.Faults = slices.Clone(s.Faults)
	for i := range s.Faults {
		f := &s.Faults[i]
		// Before 0.5.0, only the object names a fault's group.
		if name, found := strings.CutPrefix(f.Object, "group "); found && f.Group == "" {
			f.Group = name
		}
		f.Everywhere = FailsEverywhere(s, *f)
	}
	all := append([]api.GroupSummary{olderDefault(s, groupOf)}, s.Groups...)
	for i, g := range all {
		verdict := Judge(olderFacts(s, g, services, groupOf))
		all[i].Clients, all[i].Why = verdict.State, verdict.Why()
	}
	s.Default = &all[0]
	if len(s.Groups) > 0 {
		s.Groups = all[1:]
	}
	return s
}

// olderDefault returns the summary of the group default. Before 0.5.0, only the directors list its addresses.
func olderDefault(s api.Status, groupOf func(netip.Addr) string) api.GroupSummary {
	g := Default(s)
	add := func(a netip.Addr) {
		if groupOf(a) == g.Name && len(g.VIPs) < min(g.VIPCount, api.MaxGroupVIPs) && !slices.Contains(g.VIPs, a) {
			g.VIPs = append(g.VIPs, a)
		}
	}
	for _, v := range s.VIPs {
		if v.Group == "" {
			add(v.Address.Addr())
		}
	}
	for _, n := range s.Nodes {
		for _, a := range n.VIPs {
			add(a)
		}
	}
	return g
}

// olderFacts takes from the status what an agent knows from its table and its leases.
func olderFacts(s api.Status, g api.GroupSummary, services []api.ServiceState, groupOf func(netip.Addr) string) Facts {
	f := FactsOf(s, g, groupOf)
	f.Unheard = g.Name != api.DefaultGroup && len(g.Unknown) > 0
	f.Services = olderServices(s, g, services, groupOf)
	networks := map[string]bool{}
	for _, v := range s.VIPs {
		if cmp.Or(v.Group, api.DefaultGroup) == g.Name {
			networks[v.Network] = true
		}
	}
	f.Networks = len(networks)
	for _, o := range f.Faults {
		if o.Code != string(fault.Tracked) || o.Severity != api.Outage {
			continue
		}
		// That agent takes the failed check for the program, whatever its kind.
		for i := range f.Directors {
			f.Directors[i].Checks = append(f.Directors[i].Checks, Check{Kind: "process", Failure: o.Message})
		}
	}
	return f
}

// olderServices takes a service for working unless the report or a fault says otherwise.
func olderServices(s api.Status, g api.GroupSummary, report []api.ServiceState, groupOf func(netip.Addr) string) (own Services) {
	for _, one := range report {
		if one.Service.FWMark != 0 && g.VIPCount > 0 || groupOf(one.Service.Addr) == g.Name {
			own.add(one.Service, one.Name, reportedCondition(one))
		}
	}
	for _, f := range s.Faults {
		if f.Code == string(fault.NoHealthyServer) && groupOf(f.Service.Addr) == g.Name && own.Dead.Count+own.Ignored.Count == 0 {
			own.OnBackups.add(f.Service, f.Object)
		}
	}
	total := 0
	for _, v := range s.VIPs {
		if cmp.Or(v.Group, api.DefaultGroup) != g.Name {
			continue
		}
		total += v.Services
		if v.Services == 0 {
			own.Bare = append(own.Bare, v.Address.Addr())
		}
	}
	if len(s.Groups) == 0 {
		total = s.Services
	}
	own.Total = max(own.Total, total)
	// The agent has seen that no service works, which a short report cannot show.
	none := s.Judgement != nil && s.Judgement.Service == api.ServiceNone
	if none && own.down() < own.Total {
		return Services{Total: 1, Closed: Some{Name: "any service", Count: 1}}
	}
	return own
}

func reportedCondition(s api.ServiceState) condition {
	switch {
	case s.Up > 0:
		return works
	case s.Servers == 0:
		return empty
	case s.States.Ignored > 0:
		return ignored
	case s.States.Down == 0 && s.States.Drained+s.States.Idle > 0:
		return closed
	}
	return dead
}

// uncountedSubjects returns the number of a fault's subjects in one of its groups. That is exact for a fault of one group.
// An older agent also sends faults of several without their counts, and each of the others then has at least one subject.
func uncountedSubjects(f api.Fault) int { return max(1, f.More+1-max(len(f.Groups.List())-1, 0)) }
