// Package clitest has the answers of an agent that the tests of several packages of the command share.
package clitest

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// AllWell is the status of two directors and a witness without a fault.
var AllWell = api.Status{
	Cluster: "lb", Leader: "d1", Revision: 12, Services: 3, VIPCount: 2,
	Serving: &api.Serving{Node: "d1", Seconds: 250, Cause: "succeeded d2, whose lease ended"},
	Nodes: []api.NodeStatus{
		{
			Name: "d1", Role: api.RoleDirector, State: api.StateActive, Eligible: true, Preference: 70, Raft: "leader", Voter: true, AppliedRevision: 12,
			SyncDaemons: []ipvs.Daemon{{State: ipvs.Master, Interface: "eth0", SyncID: 7}},
			VIPs:        []netip.Addr{netip.MustParseAddr("10.9.0.1")}, VIPCount: 1, Fence: "open", Serving: &api.Serving{Node: "d1"},
			Foreign: 1, ForeignServices: []ipvs.ServiceKey{ipvs.ServiceMarked(ipvs.IPv4, 7)}, DriftRepaired: 3,
		},
		{
			Name: "director2.example", Role: api.RoleDirector, State: api.StateStandby, Eligible: true, Preference: 50, Raft: "follower", Voter: true, AppliedRevision: 12,
			SyncDaemons: []ipvs.Daemon{{State: ipvs.Master, Interface: "eth0", SyncID: 7}, {State: ipvs.Backup, Interface: "eth0", SyncID: 7}}, Fence: "shut",
		},
		{Name: "w", Role: api.RoleWitness, State: api.StateWitness, Raft: "follower", Voter: true, AppliedRevision: 12},
	},
}

// Judged returns s with what each group's clients get, by the rules that an agent uses.
func Judged(s api.Status) api.Status {
	groupOf := func(a netip.Addr) string {
		if i := slices.IndexFunc(s.Groups, func(g api.GroupSummary) bool { return slices.Contains(g.VIPs, a) }); i >= 0 {
			return s.Groups[i].Name
		}
		return api.DefaultGroup
	}

	s.Faults = slices.Clone(s.Faults)
	for i, f := range s.Faults {
		s.Faults[i].Everywhere = clients.FailsEverywhere(s, f)
	}

	all := append([]api.GroupSummary{clients.Default(s)}, s.Groups...)
	for _, v := range s.VIPs {
		if groupOf(v.Address.Addr()) == api.DefaultGroup {
			all[0].VIPs = append(all[0].VIPs, v.Address.Addr())
		}
	}
	for _, n := range s.Nodes {
		all[0].VIPs = append(all[0].VIPs, n.VIPs...)
	}

	for i, g := range all {
		facts := clients.FactsOf(s, g, groupOf)
		facts.Services.Total = s.Services
		verdict := clients.Judge(facts)
		all[i].Clients, all[i].Why = verdict.State, verdict.Why()
	}
	s.Default, s.Groups = &all[0], all[1:]
	return s
}

// ThreeServices returns a report in which two of three services have faults.
func ThreeServices() api.ServicesReport {
	return api.ServicesReport{Node: "d2", Revision: 128, Time: time.Now(), Total: 3, Trouble: 2, Services: []api.ServiceState{
		{
			Service: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.110:443")), Name: "shop", Scheduler: "wlc", Servers: 4, States: api.ServerCounts{Down: 4},
			Fault: "all 4 servers fail their checks; no server gets new connections",
		},
		{
			Service: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:443")), Name: "web", Scheduler: "wlc", Servers: 2, Up: 1, States: api.ServerCounts{Up: 1, Down: 1}, Open: 400,
			ConnectionsPerSecond: 51, IncomingBytesPerSecond: 1_100_000, OutgoingBytesPerSecond: 9_740_000, Fault: "1 server is down",
		},
		{Service: ipvs.ServiceMarked(ipvs.IPv4, 7), Scheduler: "rr", Servers: 1, Up: 1, States: api.ServerCounts{Up: 1}, Open: 2, ConnectionsPerSecond: 1, IncomingBytesPerSecond: 999},
	}}
}
