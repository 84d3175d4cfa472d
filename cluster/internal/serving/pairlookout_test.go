package serving

import (
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// All agents of a world understand each other.

func (*fakePaths) Overhear(_, _ time.Duration, _ bool) (bool, []netip.Addr) { return false, nil }
func (*fakePaths) Probe(netip.Addr) bool                                    { return true }
func (fakeNode) VIPsOf(slot.ID) []netip.Addr                                { return nil }
