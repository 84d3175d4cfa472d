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
	v := serve("d1", "d2", "w1").owning("reader", "d2").with(tracking(api.TrackedFailing, true), "d1", "d2")
	var s api.Status
	if v.judge(&s); s.Judgement.State != api.JudgedOK || len(v.nodes[0].Track) != 1 {
		t.Errorf("%+v, %v", s.Judgement, s.Faults)
	}
}

func TestStatesThatThePreviousReleaseLeavesOut(t *testing.T) {
	sent := []api.Tracked{{Optional: true}, {OwnerOnly: true}, {Optional: true, State: api.TrackedPassing}}
	restoreOptional(sent)
	for i, want := range []string{api.TrackedFailing, api.TrackedIdle, api.TrackedPassing} {
		if sent[i].State != want {
			t.Errorf("check %d is %q, want %q", i, sent[i].State, want)
		}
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
