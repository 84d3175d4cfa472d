package metrics

import (
	"bufio"
	"cmp"
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// writeJudgement writes how the cluster is doing, as this node sees it. labels are those of the node.
func writeJudgement(out *bufio.Writer, labels, node string, s *api.Status) {
	if s == nil || s.Judgement == nil {
		return
	}
	family := func(name, help string) {
		fmt.Fprintf(out, "# HELP ipvs_ha_%[1]s %s\n# TYPE ipvs_ha_%[1]s gauge\n", name, help)
	}
	series := func(name, label, value string, holds bool) {
		number := 0
		if holds {
			number = 1
		}
		fmt.Fprintf(out, "ipvs_ha_%s{%s,%s=\"%s\"} %d\n", name, labels, label, escape(value), number)
	}
	j := s.Judgement
	family("status", "1 for the state of the cluster that this node's ipvs-ha status shows: ok, attention or outage.")
	for _, state := range []string{api.JudgedOK, api.JudgedAttention, api.JudgedOutage} {
		series("status", "state", state, j.State == state)
	}
	family("condition", "1 if this condition of ipvs-ha status --check is met or excused: one_owner, working, current_table or standby.")
	for _, c := range [][2]string{{"one_owner", j.OneOwner}, {"working", j.Working}, {"current_table", j.CurrentTable}, {"standby", j.Standby}} {
		series("condition", "condition", c[0], c[1] == api.ConditionMet || c[1] == api.ConditionExcused)
	}
	family("group_clients", "1 for the state that this node's ipvs-ha status shows for the group, such as served. Missing for an empty group.")
	for _, g := range append([]api.GroupSummary{*cmp.Or(s.Default, &api.GroupSummary{})}, s.Groups...) {
		for _, state := range []string{api.ClientsServed, api.ClientsPartly, api.ClientsNotServed, api.ClientsUnknown} {
			if g.Clients != "" {
				fmt.Fprintf(out, "ipvs_ha_group_clients{%s,group=\"%s\",state=\"%s\"} %g\n", labels, escape(g.Name), state, number(g.Clients == state))
			}
		}
	}
	if i := slices.IndexFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == node && n.Measurement != nil }); i >= 0 {
		m := s.Nodes[i].Measurement
		family("clients_measured", "1 if this director can measure whether its TCP clients get through.")
		fmt.Fprintf(out, "ipvs_ha_clients_measured{%s} %g\n", labels, number(m.Obstacle == ""))

		family("port_clients", "1 for the state of a TCP port with recent clients on this director: served, partly served, not served, no replies or unknown. Only the 100 ports in the worst states have a series.")
		for _, p := range m.Ports {
			fmt.Fprintf(out, "ipvs_ha_port_clients{%s,port=\"%s\",state=\"%s\"} 1\n", labels, p.Address, escape(p.State))
		}
	}
	family("firewall_closed", "1 if ipvs-ha status notes that this node's firewall blocks ports. The code is cluster-ports-closed or vip-ports-closed.")
	for _, code := range []string{string(fault.ClusterPortsClosed), string(fault.VIPPortsClosed)} {
		series("firewall_closed", "code", code, slices.ContainsFunc(s.Faults, func(f api.Fault) bool { return f.Code == code && slices.Contains(f.Nodes, node) }))
	}
	if outage := s.Outage(); outage != nil {
		family("outage", "1 while the fault with this code causes an outage, and missing at other times.")
		series("outage", "code", outage.Code, true)
	}
}
