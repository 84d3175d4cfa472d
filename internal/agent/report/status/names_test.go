package status

import (
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// renamed gives a member another name, and lets those that answer report what follows from it.
func (v view) renamed(id, name string) view {
	rename := func(text *string) {
		if *text == id {
			*text = name
		}
	}
	rename(&v.state.ActiveName)
	for i := range v.state.Groups {
		rename(&v.state.Groups[i].OwnerName)
	}
	for i := range v.nodes {
		n := &v.nodes[i]
		rename(&v.state.Members[i].Name)
		if rename(&n.Name); n.Serving != nil {
			rename(&n.Serving.Node)
		}
		for _, g := range n.Groups {
			if g.Share.Serving != nil {
				rename(&g.Share.Serving.Node)
			}
		}
	}
	for i, n := range v.nodes {
		if n.State != api.StateUnreachable {
			reportNamesakes(&v.nodes[i], v.state)
		}
	}
	return v
}

func TestSameName(t *testing.T) {
	three := func() view { return serve("d1", "d2", "d3").owning("a", "d2").owning("b", "d1") }
	for name, v := range map[string]view{
		"the standby":    three().renamed("d2", "d1"),
		"both drained":   three().with(drained, "d1", "d2").renamed("d2", "d1"),
		"only a witness": serve("d1", "d2", "w").owning("a", "d2").owning("b", "d1").renamed("d2", "d1"),
		"drained, idle":  three().with(drained, "d3").renamed("d2", "d1"),
	} {
		var s api.Status
		v.judgeByID(&s)
		j, urgent := s.Judgement, s.NeedsAttention()
		if j.State != api.JudgedAttention || j.OneOwner != api.ConditionMet || j.Standby == api.ConditionUnmet || len(urgent) != 1 || urgent[0].Code != string(fault.SameName) {
			t.Errorf("%s: %+v, %v", name, j, s.Faults)
		}
		if s.Serving.Node != "d1" || s.Owner("a").Node != "d1" || !slices.Equal(s.Groups[0].Serving, []string{"d1"}) || v.nodes[1].Name != "d1" {
			t.Errorf("%s: programs see an id: %+v, %+v", name, s.Serving, s.Groups)
		}
	}

	v := serve("d1", "d2", "d3")
	v.state.Members[1].Waiting = "the name belongs to another"
	if faults := v.renamed("d2", "d1").nodes[0].Faults; len(faults) > 0 {
		t.Errorf("a node that waits to join: %v", faults)
	}
}

func TestContestedVIP(t *testing.T) {
	for severity, want := range map[api.Severity][2]string{api.Note: {api.JudgedOK, api.ConditionExcused}, api.Attention: {api.JudgedAttention, api.ConditionUnmet}} {
		f := reply.Fault(fault.VIPContested, "another host answers")
		f.Severity = severity
		var s api.Status
		serve("d1", "d2", "d3").with(func(n *api.NodeStatus) { n.Faults = append(n.Faults, f) }, "d1").judge(&s)
		if j := s.Judgement; j.State != want[0] || j.OneOwner != want[1] || j.Standby != api.ConditionMet {
			t.Errorf("%s: %+v", severity, j)
		}
	}
}
