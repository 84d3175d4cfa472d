package agent

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/recent"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// watchRecent returns the part that knows the last minute's clients of the director b.
func (a *Agent) watchRecent(b *balancer) *recent.Watcher {
	services, _ := b.kernel.ipvs.(recent.Kernel)
	return recent.New(recent.Config{
		Kernel: services, Scans: b.loop, Connections: b.connections.Peek, OffHost: !b.kernel.onHost(), Carries: b.director.Carries,
		Table: func() ipvs.Effective { return a.replica.State().Effective() },
		IsDirector: func(client netip.Addr) bool {
			return host.IsLocal(client) || slices.Contains(otherMembers(a.node.State()), client)
		},
	})
}
