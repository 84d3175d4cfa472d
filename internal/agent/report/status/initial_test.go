package status

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestInitialDiffers(t *testing.T) {
	with := func(p string) api.NodeStatus {
		return api.NodeStatus{InitialVIPs: []netip.Prefix{netip.MustParsePrefix(p)}}
	}
	s := api.Status{Revision: 9, Nodes: []api.NodeStatus{with("10.9.0.100/32"), with("10.9.0.100/32"), {}}}
	if got := initialDiffers(s); got != nil {
		t.Errorf("equal lists: %v", got)
	}
	s.Nodes[2] = with("10.9.0.100/24")
	if got := initialDiffers(s); len(got) != 1 || got[0].Severity != api.Note {
		t.Errorf("different lists: %v", got)
	}
}
