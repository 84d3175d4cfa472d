package metrics

import (
	"bytes"
	"maps"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

var outage = api.Status{
	Faults: []api.Fault{
		{Code: "tracked", Severity: api.Outage},
		{Code: "vip-ports-closed", Severity: api.Note, Nodes: []string{"other", identity.Node}},
		{Code: "cluster-ports-closed", Severity: api.Note, Nodes: []string{"other"}},
	},
	Nodes: []api.NodeStatus{{Name: identity.Node, Measurement: &api.Measurement{
		Ports: []api.Port{{Address: netip.MustParseAddrPort("10.9.0.100:80"), State: api.ClientsNotServed}},
	}}},
	Default: &api.GroupSummary{Name: api.DefaultGroup, Clients: api.ClientsNotServed},
	Groups:  []api.GroupSummary{{Name: "vacant"}},
	Judgement: &api.Judgement{
		State: api.JudgedOutage, OneOwner: api.ConditionMet, Working: api.ConditionUnmet, CurrentTable: api.ConditionExcused, Standby: api.ConditionUnmet,
	},
}

// judged returns the series that come from the status.
func judged(t *testing.T, status api.Status) map[string]float64 {
	t.Helper()
	var text bytes.Buffer
	if err := New(identity, NewRecorder(), func() Sample { return Sample{Director: &Director{}} }).Write(&text, api.MetricsQuery{Status: &status}); err != nil {
		t.Fatal(err)
	}
	all, others := parse(t, identity, &text), read(t, identity, Sample{Director: &Director{}})
	maps.DeleteFunc(all, func(name string, _ float64) bool {
		_, other := others[name]
		return other || !strings.HasPrefix(name, "ipvs_ha_")
	})
	return all
}

func TestJudgement(t *testing.T) {
	want := map[string]float64{
		"ipvs_ha_status ok": 0, "ipvs_ha_status attention": 0, "ipvs_ha_status outage": 1, "ipvs_ha_outage tracked": 1,
		"ipvs_ha_condition one_owner": 1, "ipvs_ha_condition working": 0, "ipvs_ha_condition current_table": 1, "ipvs_ha_condition standby": 0,
		"ipvs_ha_firewall_closed vip-ports-closed": 1, "ipvs_ha_firewall_closed cluster-ports-closed": 0,
		"ipvs_ha_group_clients default served": 0, "ipvs_ha_group_clients default partly served": 0,
		"ipvs_ha_clients_measured": 1, "ipvs_ha_port_clients 10.9.0.100:80 not served": 1,
		"ipvs_ha_group_clients default not served": 1, "ipvs_ha_group_clients default unknown": 0,
	}
	if diff := cmp.Diff(want, judged(t, outage)); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	if got := judged(t, api.Status{Judgement: &api.Judgement{State: api.JudgedOK}}); got["ipvs_ha_status ok"] != 1 || has(got, "ipvs_ha_outage") {
		t.Errorf("without an outage: %v", got)
	}
}
