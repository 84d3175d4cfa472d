package status

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func tracking(state string, optional bool) func(*api.NodeStatus) {
	return func(n *api.NodeStatus) {
		n.Track = []api.Tracked{{Kind: "exec", Name: "is-replica", State: state, Optional: optional}}
	}
}

func TestOwnerThatFailsAnOptionalCheck(t *testing.T) {
	unmet := func() view {
		return serve("d1", "d2", "w1").owning("reader", "d2").with(tracking(api.TrackedFailing, true), "d1", "d2")
	}
	// An older release decodes no Optional.
	older := unmet().with(func(n *api.NodeStatus) { *n = ForPeers(*n); n.Track[0].Optional = false }, "d1", "d2")
	for name, v := range map[string]view{"this release": unmet(), "an older release": older} {
		var s api.Status
		if v.judge(&s); s.Judgement.State != api.JudgedOK || len(v.nodes[0].Track) != 1 {
			t.Errorf("%s: %+v, %v", name, s.Judgement, s.Faults)
		}
	}
	sent := ForPeers(unmet().nodes[0])
	if restoreOptional(sent.Track); sent.Track[0].State != api.TrackedFailing {
		t.Errorf("another agent of this release gets %+v", sent.Track)
	}
}

func TestOptionalCheckDiffers(t *testing.T) {
	for _, d2 := range []func(*api.NodeStatus){tracking(api.TrackedPassing, false), func(n *api.NodeStatus) { n.Track = []api.Tracked{} }} {
		v := cast("d1", "d2", "w1").with(tracking(api.TrackedPassing, true), "d1").with(d2, "d2")
		compareTracks(v.nodes)
		if got := told(v, 0); !strings.Contains(got, "attention: d2: does not track exec is-replica with optional: true") {
			t.Error(got)
		}
	}
}
