package agent

import "github.com/ipvs-ha/ipvs-ha/cluster"

// claim implements cluster.Config.Claim. A reboot may bring a harmful firewall back, and the director is eligible
// sooner than that is noticed.
func (b *balancer) claim() cluster.Claim {
	c := b.director.Claim()
	if b.others.Undecided() {
		c.Handicaps = append(c.Handicaps, cluster.Handicap{Why: "its firewall is being examined", Remedy: "check again in a moment"})
	}
	return c
}
