package doctor

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestSlowReader(t *testing.T) {
	e := exam{status: &api.Status{Nodes: []api.NodeStatus{
		{Name: "d1", Connections: &api.ConnectionStatus{Reader: "proc", ReaderProblem: "no BTF"}},
		{Name: "d2", Connections: &api.ConnectionStatus{Reader: "bpf"}},
		{Name: "w1"},
	}}}
	if l := e.connections(); len(l) != 1 || l[0].Object != "d1" || l[0].Message != "no BTF" || l[0].Severity != api.Note {
		t.Errorf("%+v", l)
	}
}
