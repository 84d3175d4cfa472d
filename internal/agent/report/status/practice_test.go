package status

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

func TestPracticeChangesOnlyWords(t *testing.T) {
	inMemory := api.Fault{Code: string(fault.NoIPVS), Severity: api.Attention, Blocks: true, Message: "in memory"}
	for name, v := range map[string]view{
		"running":  cast("d1").suffer(inMemory, "d1"),
		"starting": cast("d1").suffer(inMemory, "d1").headless(),
	} {
		v = v.with(func(n *api.NodeStatus) { n.Practice = true }, "d1")
		if got, want := told(v, 1), "lb: practice agent; it serves no traffic: the table is only in memory, so you can try any change"; name == "running" && got != want {
			t.Errorf("%s:\n%s\nwant\n%s", name, got, want)
		}

		var s api.Status
		v.judge(&s)
		if j := s.Judgement; j.Title != practice || j.Service != api.ServiceNone || s.Serving != nil || len(s.NeedsAttention()) == 0 {
			t.Errorf("%s: %+v, with the faults %v", name, j, s.Faults)
		}
	}
}
