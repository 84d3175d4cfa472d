package status

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

func TestStandbyOfAFollowingProgram(t *testing.T) {
	reports := func(code fault.Code, severity api.Severity) func(*api.NodeStatus) {
		return func(n *api.NodeStatus) {
			f := reply.Fault(code, "so it is")
			f.Object, f.Severity = "unit a.service", severity
			n.Faults = append(n.Faults, f)
		}
	}
	const one = "1 fault needs attention"
	for name, c := range map[string]struct {
		view                  view
		state, standby, title string
	}{
		"one of two has failed to start":  {serve("d1", "d2", "d3").with(reports(fault.StartFailed, api.Attention), "d2"), api.JudgedAttention, api.ConditionMet, one},
		"both lack the unit":              {serve("d1", "d2", "d3").with(reports(fault.UnitUnloadable, api.Attention), "d2", "d3"), api.JudgedAttention, api.ConditionUnmet, one},
		"their checkers restart":          {serve("d1", "d2", "d3").with(reports(fault.NoChecker, api.Note), "d2", "d3"), api.JudgedOK, api.ConditionExcused, ""},
		"a second copy":                   {serve("d1", "d2", "d3").with(reports(fault.SecondCopy, api.Note), "d2", "d3"), api.JudgedOK, api.ConditionMet, "a second copy of unit a.service runs on d2, d3"},
		"a second copy, and a real fault": {serve("d1", "d2", "d3").with(reports(fault.SecondCopy, api.Note), "d2").with(reports(fault.NoChecker, api.Attention), "d2"), api.JudgedAttention, api.ConditionMet, one + "; a second copy of unit a.service runs on d2"},
	} {
		var s api.Status
		c.view.judge(&s)
		if j := s.Judgement; j.State != c.state || j.Standby != c.standby || j.Title != c.title {
			t.Errorf("%s: %+v, %v", name, j, s.Faults)
		}
	}
}

func TestDirectorWithoutTheHookOfItsProgram(t *testing.T) {
	v := cast("d1", "d2", "d3")
	for i, hooked := range []*bool{new(true), new(false), nil} {
		v.nodes[i].Track, v.nodes[i].WaitForStandbyMS = []api.Tracked{{Kind: "unit", Name: "a.service", OwnerOnly: true, Hooked: hooked}}, new(int64(0))
	}
	compareTracks(v.nodes)
	for _, n := range v.nodes {
		if reply.HasFault(n.Faults, fault.HooksDiffer) != (n.Name == "d2") {
			t.Errorf("%s: %v", n.Name, n.Faults)
		}
	}
}
