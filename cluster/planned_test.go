package cluster

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/origin"
)

// The reasons are spelt out, because the members of 0.8.0 send them so.
func TestIsPlanned(t *testing.T) {
	for reason, want := range map[string]bool{
		origin.Origin{By: "ticket: 7", Reason: "command x fails: 1"}.Did("asked for it"): true,
		Failback{Name: "d1"}.reason(): true,

		"":                                      true,
		"ann drained it: a new kernel":          true,
		"ann drained it; eth0: no carrier":      true,
		"drained by the operator (and 1 more)":  true,
		"failback: d1 is preferred":             true,
		"the agent on d2 was shutting down":     true,
		"its agent is shutting down":            true,
		"its agent stops":                       true,
		"its agent has stopped":                 true,
		"d2 was being removed from the cluster": true,
		"d2 was losing its vote":                true,

		"its agent has ended":                                  false,
		"failback.service has failed":                          false,
		"command /bin/check fails: the agent is shutting down": false,
		"command /bin/check fails: ann asked for it":           false,
		"file /run/ann drained it does not exist":              false,
	} {
		if got := IsPlanned(Tenure{Rise: lease.Handover, Reason: reason}); got != want {
			t.Errorf("a handover with the reason %q: %t", reason, got)
		}
	}

	if IsPlanned(Tenure{Rise: lease.Succession, Former: "d2"}) {
		t.Error("a succession is planned")
	}
}
