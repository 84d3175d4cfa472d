package director

import (
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestARequiredCheckBars(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	for name, c := range map[string]struct {
		active bool
		lasted time.Duration
		groups ipvs.GroupNames
		want   bool
	}{
		"a standby":                      {want: true},
		"an owner, during a restart":     {active: true, lasted: 100 * time.Millisecond},
		"an owner":                       {active: true, lasted: time.Second, want: true},
		"the standby of another's group": {groups: ipvs.GroupNamesOf("db")},
	} {
		h := eligibility{now: now, active: c.active, caughtUp: true, synced: true, kernel: reconcile.Status{LastFull: now}}
		h.tracked = []fault.Fault{{
			Code: fault.TrackedCheck, Subject: fault.Subject{Groups: c.groups}, Message: "command /check fails", Since: now.Add(-c.lasted), Required: true,
		}}

		f := h.fitness()
		if f.Barred != c.want || h.primaryState() != "" {
			t.Errorf("%s: %+v, primary %q", name, f, h.primaryState())
		}
		if c.want && strings.Join(f.Reasons, "; ") != "may not serve, because a required check does not pass: command /check fails" {
			t.Errorf("%s: reasons %q", name, f.Reasons)
		}

		status := api.NodeStatus{Faults: condition{eligibility: h}.faults()}
		if status.For(api.DefaultGroup).FailsRequired() != c.want {
			t.Errorf("%s: status has %+v", name, status.Faults)
		}
	}
}
