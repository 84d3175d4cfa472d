package cluster

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/origin"
)

func TestIsPlanned(t *testing.T) {
	for tenure, want := range map[*Tenure]bool{
		{Rise: lease.Handover, Reason: origin.Origin{By: "ann", Reason: "a new kernel"}.Did("asked for it")}: true,
		{Rise: lease.Handover, Reason: Failback{Name: "d1"}.reason()}:                                        true,
		{Rise: lease.Handover, Reason: "drained by the operator (and 1 more)"}:                               true,
		{Rise: lease.Handover, Reason: "the agent on d2 was shutting down"}:                                  true,
		{Rise: lease.Handover, Reason: "d2 was being removed from the cluster"}:                              true,
		{Rise: lease.Handover}: true,

		{Rise: lease.Handover, Reason: "the unit dnsmasq.service has failed"}: false,
		{Rise: lease.Alone, Reason: "its agent has ended"}:                    false,
		{Rise: lease.Succession, Former: "d2"}:                                false,
	} {
		if got := IsPlanned(*tenure); got != want {
			t.Errorf("%s with the reason %q: %t", tenure.Rise, tenure.Reason, got)
		}
	}
}
