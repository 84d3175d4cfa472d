package session

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestKernelsStage(t *testing.T) {
	s := api.Status{Revision: 7, Nodes: []api.NodeStatus{
		{Name: "d1", Role: api.RoleDirector, AppliedRevision: 7},
		{Name: "d2", Role: api.RoleDirector, AppliedRevision: 3},
		{Name: "d3", Role: api.RoleDirector, State: api.StateUnreachable},
		{Name: "w", Role: api.RoleWitness},
	}}
	if got, want := kernelsStage(s), "waiting for d2; revision 7 is in 1 of 2 kernels"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	s.Nodes[1].AppliedRevision = 7
	if got := kernelsStage(s); got != "" {
		t.Errorf("without a lag: %q", got)
	}
}
