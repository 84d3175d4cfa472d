package members

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestWhyKept(t *testing.T) {
	drained := api.NodeStatus{Name: "d1", Role: api.RoleDirector, State: api.StateActive, Drained: true}
	unfit := api.NodeStatus{Name: "d2", Role: api.RoleDirector, Obstacles: []string{"no process haproxy runs"}}
	fit := api.NodeStatus{Name: "d3", Role: api.RoleDirector, Eligible: true}
	moved, undrained := drained, drained
	moved.State, undrained.Drained = api.StateStandby, false
	for name, tt := range map[string]struct {
		nodes []api.NodeStatus
		want  string
	}{
		"nobody can take over": {[]api.NodeStatus{drained, unfit, {Name: "w", Role: api.RoleWitness}}, "d2: no process haproxy runs"},
		"one can":              {[]api.NodeStatus{drained, unfit, fit}, ""},
		"the VIPs have moved":  {[]api.NodeStatus{moved, unfit}, ""},
		"not drained yet":      {[]api.NodeStatus{undrained, unfit}, ""},
	} {
		if got := strings.Join(whyKept(api.Status{Nodes: tt.nodes}, "d1"), "\n"); got != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}
