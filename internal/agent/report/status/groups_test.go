package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// inGroup adds the group edge, in which the nodes have these states; "" = the node does not report it.
func (v view) inGroup(states ...string) view {
	v.groups = ipvs.Groups{{Name: "edge"}}
	for i, state := range states {
		if state != "" {
			v.nodes[i].Groups = []api.GroupStatus{{Name: "edge", State: state}}
		}
		if state != "" && state != api.GroupServing {
			v.nodes[i].Groups[0].Reason = "a reason"
		}
	}
	return v
}

func TestGroups(t *testing.T) {
	const serving, reserve, withdrawn = api.GroupServing, api.GroupReserve, api.GroupWithdrawn
	three := func() view { return cast("d1", "d2", "d3") }
	cutOff := func(state string, vips int) view {
		v := three().lose("d2", "d3").inGroup(state)
		v.state.Leader, v.state.Active, v.state.ActiveName, v.nodes[0].Serving, v.vips = "", "", "", nil, vips
		return v
	}
	beside := three().inGroup(serving, reserve, reserve)
	beside.vips = 1
	rates := func(seconds int64, packets, connections uint64) view {
		v := three().inGroup(serving, serving, serving)
		for i := range 2 {
			v.nodes[i].Groups[0].Traffic = &api.GroupTraffic{PacketsPerSecond: packets, ConnectionsPerSecond: connections}
		}
		v.nodes[2].Groups[0].Traffic, v.nodes[2].Groups[0].Seconds = &api.GroupTraffic{}, seconds
		return v
	}
	const all = "lb: 3 of 3 directors serve group edge"
	for name, tt := range map[string]struct {
		view     view
		headline string // its start
		faults   []string
	}{
		"a witness":       {cast("d1", "d2", "w1").inGroup(serving, serving), "lb: 2 of 2 directors serve group edge", nil},
		"beside a VIP":    {beside, "lb: d1 has been serving for 4 min; d1 serves group edge", nil},
		"one lost":        {three().lose("d3").inGroup(serving, serving), "lb: 2 of 3 directors serve group edge", []string{"attention unreachable [d3]"}},
		"reserves":        {three().inGroup(reserve, reserve, withdrawn), "lb: only reserves carry group edge", []string{"attention group-reserve []"}},
		"withdrawn":       {three().inGroup(withdrawn, withdrawn, withdrawn), "lb: NOBODY SERVES group edge: no director announces it (d1, d2, d3: a reason)", []string{"outage group-withdrawn []"}},
		"cut off":         {cutOff(reserve, 0), "lb: only reserves carry group edge", []string{"attention cut-off [d2 d3]", "attention group-reserve []"}},
		"cut off, no one": {cutOff(withdrawn, 0), "lb: NOBODY SERVES group edge as far as this node can see", []string{"outage group-withdrawn []", "attention cut-off [d2 d3]"}},
		"cut off, a VIP":  {cutOff(reserve, 1), "lb: NOBODY SERVES group default as far as", []string{"outage cut-off [d2 d3]", "attention group-reserve []"}},
		"no packets":      {rates(60, 100, 10), all, []string{"attention no-packets [d3]"}},
		"few flows":       {rates(60, 100, 0), all, []string{"note no-packets [d3]"}},
		"idle":            {rates(60, 1, 0), all, nil},
		"a new route":     {rates(5, 100, 10), all, nil},
	} {
		s := api.Status{Cluster: "lb", VIPCount: tt.view.vips, Groups: tt.view.summaries(), Nodes: tt.view.nodes}
		tt.view.judge(&s)
		var faults []string
		for _, f := range s.Faults {
			faults = append(faults, fmt.Sprint(f.Severity, " ", f.Code, " ", f.Nodes))
		}
		if diff := cmp.Diff(tt.faults, faults); diff != "" || !strings.HasPrefix(s.Headline(), tt.headline) {
			t.Errorf("%s: %q, want %q\n%s", name, s.Headline(), tt.headline, diff)
		}
	}
}

// IPVS may go on without a tracked program, but only at the addresses that have services.
func TestServicesCountOnlyForTheirGroup(t *testing.T) {
	const edge, others = "NOBODY SERVES group edge", "NOBODY SERVES group default"
	for service, want := range map[string][]string{
		"tcp://10.9.0.100:80": {edge},
		"tcp://10.9.2.1:80":   {others},
		"fwmark://7":          nil,
		"fwmark6://7":         {edge},
	} {
		server := map[bool]string{false: "10.9.0.21:80", true: "[fd00::21]:80"}[service == "fwmark6://7"]
		table := parse(t, fmt.Sprintf(`{vips: [10.9.0.100, 10.9.0.101], groups: {edge: {everywhere: true, vips: [10.9.2.1]}}, services: [{service: %q, destinations: [%q]}]}`, service, server))
		for _, kind := range []string{"process", "http"} {
			v := serve("d1", "d2").inGroup(api.GroupReserve, api.GroupReserve).with(failing(kind, "dead", api.Attention), "d1", "d2")
			v.groups, v.table = table.Anycast(), outlineOf(table, table, 9, nil)
			v.services = clients.Survey(table, ipvs.Effective{}.WithTable(table))
			var s api.Status
			var got []string
			v.judge(&s)
			for _, f := range s.Faults {
				if strings.HasPrefix(f.Impact, nobodyServes) {
					got = append(got, f.Impact)
				}
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s, and a failing %s (-want +got)\n%s", service, kind, diff)
			}
		}
	}
}

func TestVIPsWithoutAService(t *testing.T) {
	for service, want := range map[string]string{
		`{service: "tcp://10.9.0.100:80"}`:                     "[10.9.0.101 fd00::1]",
		`{service: "tcp://10.9.0.100:80", snat: [10.9.0.101]}`: "[fd00::1]",
		`{service: "fwmark://7"}`:                              "[fd00::1]",
	} {
		table := parse(t, `{vips: [10.9.0.100, 10.9.0.101, "fd00::1"], services: [`+service+`]}`)
		if got := fmt.Sprint(clients.Survey(table, ipvs.Effective{})[api.DefaultGroup].Bare); got != want {
			t.Errorf("%s: %s, want %s", service, got, want)
		}
	}
}

func TestOnlyCertainGatewayNeedsNoTrackedCheck(t *testing.T) {
	for vips, want := range map[string]string{
		"10.1.0.1/24":              "[]",
		"10.1.0.1/24, 10.1.0.2/24": "[10.1.0.1 10.1.0.2]",
		"10.1.0.1/24, 10.9.0.101":  "[10.9.0.101]",
	} {
		table := parse(t, `{vips: [10.9.0.100, `+vips+`], services: [{service: "tcp://10.9.0.100:80", destinations: [{address: "10.1.0.21:80", forward: masq}]}]}`)
		v := view{nodes: []api.NodeStatus{{Role: api.RoleDirector, Track: []api.Tracked{}}}, services: clients.Survey(table, ipvs.Effective{})}
		if got := fmt.Sprint(v.unwatched()); got != want {
			t.Errorf("with %s, %s are unwatched, want %s", vips, got, want)
		}
	}
}

func TestGatewayOfServersHasNoClients(t *testing.T) {
	for service, want := range map[string]int{
		`destinations: [{address: "10.1.0.21:80", forward: masq}]`:             1,
		`destinations: [{address: "10.2.0.21:80", forward: masq}]`:             0,
		`snat: auto, destinations: [{address: "10.1.0.21:80", forward: masq}]`: 0,
		`destinations: ["10.1.0.21:80"]`:                                       0,
	} {
		table := parse(t, `{vips: [10.9.0.100, 10.9.0.101, 10.1.0.1/24], services: [{service: "tcp://10.9.0.100:80", `+service+`}]}`)
		if got := clients.Survey(table, ipvs.Effective{})[api.DefaultGroup]; len(got.Gateways) != want || len(got.Inner) != want || len(got.Bare) != 2 {
			t.Errorf("%s: %+v", service, got)
		}
	}
}
