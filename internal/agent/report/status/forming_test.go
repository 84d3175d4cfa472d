package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

func TestOnlyANewClusterIsForming(t *testing.T) {
	founding, joining := cluster.State{Founding: true}, cluster.State{}
	headless, led := cluster.State{ClusterID: "1", Founder: true}, cluster.State{ClusterID: "1", Founder: true, Active: "d1"}
	for name, c := range map[string]struct {
		states []cluster.State // one every 2 s
		want   string          // F: forming
	}{
		"a new cluster":               {[]cluster.State{founding, founding, headless, led, led, led, headless}, "FFFFF--"},
		"it loses its director":       {[]cluster.State{founding, led, headless, led}, "FF--"},
		"it never gets one":           {[]cluster.State{founding, headless, headless, headless, headless, headless, headless, headless}, "FFFFFFF-"},
		"a replacement joins at once": {[]cluster.State{founding, {ClusterID: "1"}}, "F-"},
		"the others stay away":        {slices.Repeat([]cluster.State{founding}, 152), strings.Repeat("F", 151) + "-"},
		"a restart":                   {[]cluster.State{headless, led}, "--"},
		"a replacement finds one":     {[]cluster.State{founding, joining, headless}, "F--"},
	} {
		var f formation
		got := ""
		for i, state := range c.states {
			got += map[bool]string{true: "F", false: "-"}[f.note(state, time.Duration(i+1)*2*time.Second)]
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestFormingChangesOnlyWords(t *testing.T) {
	alone := view{node: "d1", nodes: []api.NodeStatus{{Name: "d1", Role: api.RoleDirector, State: api.StateStandby}}}
	alone.state = cluster.State{Waiting: "1 of 2 nodes are reachable", Founding: true}
	noIPVS := api.Fault{Code: string(fault.NoIPVS), Severity: api.Attention, Blocks: true, Message: "no IPVS"}
	joining := cast("d1", "d2", "d3")
	joining.state.Waiting = "open the ports"
	for want, v := range map[string]view{
		"the cluster is forming: d1 waits for the other nodes":                alone,
		"the cluster is forming: the nodes are choosing their first director": cast("d1", "d2").lose("d2").headless(),
		"the cluster is forming: the first director is about to serve":        cast("w1", "d1", "d2"),
		"; the cluster is forming":                                            joining,
		"NOBODY SERVES: on d1, no IPVS":                                       cast("d1").suffer(noIPVS, "d1"),
	} {
		before, after := api.Status{}, api.Status{Services: 1}
		v.judge(&before)
		v.forming = true
		v.judge(&after)
		if got := after.Headline(); !strings.Contains(got, want) || strings.Contains(got, "repair the network") {
			t.Errorf("%s, want %s", got, want)
		}
		if before.Judgement.State != after.Judgement.State || len(before.Faults) != len(after.Faults) {
			t.Fatalf("%s: %+v has become %+v", want, before, after)
		}
		for i, f := range before.Faults {
			if g := after.Faults[i]; g.Code != f.Code || g.Severity != f.Severity {
				t.Errorf("%+v has become %+v", f, g)
			}
		}
	}
}
