package doctor

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestNoClaimOfAMissingFence(t *testing.T) {
	for state, verdicts := range map[string]string{"shut": "vips note", "unknown": ""} {
		e := director()
		e.cfg.VIP.Fence = configs.AutoFence
		e.status = &api.Status{VIPCount: 1, Nodes: []api.NodeStatus{{Name: "d1", Fence: state, FenceKind: "nft"}}}
		want(t, state, e.fence(t.Context()), verdicts, "")
	}
}
