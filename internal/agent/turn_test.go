package agent

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestOnlyDrained(t *testing.T) {
	for _, tt := range []struct {
		name  string
		share api.GroupShare
		want  bool
	}{
		{"the drain", api.GroupShare{Obstacles: []string{"drained"}}, true},
		{"a replica", api.GroupShare{Obstacles: []string{"not the primary", "drained"}, Primary: api.PrimaryNo}, true},
		{"the group's program is dead", api.GroupShare{Obstacles: []string{"no process haproxy runs", "drained"}}, false},
	} {
		own := api.NodeStatus{Role: api.RoleDirector, Obstacles: []string{"drained"}, Groups: []api.GroupStatus{
			{Name: "edge"}, {Name: "web", OneOwner: true, Share: &tt.share},
		}}
		if got := onlyDrained(own); got != tt.want {
			t.Errorf("%s: got %v", tt.name, got)
		}
	}
}
