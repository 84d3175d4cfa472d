package replica

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestOnlyAnUnlimitedCallerMayCutOffAMember(t *testing.T) {
	scope, _ := ipvs.ParseScope("10.9.0.0/24")
	plan := api.Plan{Warnings: []api.Warning{{Code: impact.NodeAddress, Blocks: true}}}
	if err := confine(scope, ipvs.Table{}, ipvs.Table{}, plan); api.KindOf(err) != api.Forbidden {
		t.Errorf("a limited caller: %v", err)
	}
	if err := confine(nil, ipvs.Table{}, ipvs.Table{}, plan); err != nil {
		t.Errorf("another caller: %v", err)
	}
}
