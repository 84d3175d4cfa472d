package members

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestHandoverOfGroup(t *testing.T) {
	node := func(name, state string) api.NodeStatus {
		if state == "" {
			return api.NodeStatus{Name: name}
		}
		return api.NodeStatus{Name: name, Groups: []api.GroupStatus{{Name: "edge", State: state, Reason: "cold"}}}
	}
	for _, tt := range []struct {
		own, other, want string
		announced        bool
	}{
		{api.GroupReserve, api.GroupServing, "", true},
		{api.GroupServing, api.GroupServing, "d1 still serves it", true},
		{"", api.GroupServing, "d1 does not answer, and may still serve it", true},
		{api.GroupReserve, "", "the reserves, which may include d1\n  d2: does not answer", true},
		{api.GroupWithdrawn, api.GroupWithdrawn, "nobody announces it\n  d2: cold", false},
	} {
		lines, announced := handover("edge", node("d1", tt.own), []api.NodeStatus{node("d2", tt.other)})
		if got := strings.Join(lines, "\n"); !strings.HasSuffix(got, tt.want) || (got == "") != (tt.want == "") || announced != tt.announced {
			t.Errorf("%+v: %q, %v", tt, got, announced)
		}
	}
}

func TestConditionalDrain(t *testing.T) {
	node := nodetest.New(nil)
	node.Elect("d1", "d1")
	drain := func(name, other string) error {
		request := fsm.Configure{{Node: name, Drained: new(true)}, {Node: other, IfNotDrained: true}}
		_, _, err := node.Replica.Propose(t.Context(), fsm.Command{V: fsm.Version, ID: name, Request: request})
		return err
	}
	if err := drain("d1", "d2"); err != nil || node.Replica.State().Level() != 4 {
		t.Fatalf("the first drain: %v, at level %d", err, node.Replica.State().Level())
	}
	if err := drain("d2", "d1"); err == nil || !strings.Contains(err.Error(), "d1 is drained") || node.Replica.State().Director("d2").Drained {
		t.Errorf("the second drain: %v", err)
	}
}
