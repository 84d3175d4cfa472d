package agent

import (
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// claim implements cluster.Config.Claim. A reboot may bring a harmful firewall back, and the director is eligible
// sooner than that is noticed.
func (b *balancer) claim() cluster.Claim {
	c := b.director.Claim()
	if b.others.Undecided() {
		c.Handicaps = append(c.Handicaps, cluster.Handicap{Why: "its firewall is being examined", Remedy: "check again in a moment"})
	}
	if outdated := b.connections.Outdated(); outdated != 0 {
		c.Handicaps = append(c.Handicaps, cluster.Handicap{
			Why: "it would send some persistent clients back to a server that they have left", Remedy: fault.OutdatedTemplates.Rule().Remedy, Spares: ^outdated,
		})
	}
	return c
}
