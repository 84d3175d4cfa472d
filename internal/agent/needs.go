package agent

import (
	"context"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/hostneeds"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
)

// otherDirectors returns all addresses that are known of them.
func otherDirectors(node *cluster.Node) (list []netip.Addr) {
	for _, m := range peers.Directors(node.State()) {
		if at, err := netip.ParseAddrPort(m.Address); err == nil && !m.Local {
			list = append(append(list, at.Addr()), node.FurtherAddresses(m.ID)...)
		}
	}
	return list
}

// watchNeeds builds the parts that hold the table's needs against this host.
func (b *balancer) watchNeeds(node *cluster.Node, c hostneeds.Config) {
	b.examiner = func() hostneeds.Examiner {
		return hostneeds.Examiner{
			Host: &b.linux, Config: *b.settings.Get(), Others: otherDirectors(node), Evictable: b.connections.Evictable, Kept: b.connections.Kept,
		}
	}
	c.Examiner = b.examiner
	b.needs = hostneeds.New(c)
}

// supply answers peers.Needs. A fake kernel needs nothing of its host.
func (b *balancer) supply(ctx context.Context, list []needs.Need) ([]needs.Result, error) {
	supports := func(scheduler, engine string) (bool, error) { return b.kernel.ipvs.Supports(ctx, scheduler, engine) }
	if b.kernel.onHost() {
		e := b.examiner()
		e.Supports = supports
		return e.Examine(list), nil
	}

	results := slices.Repeat([]needs.Result{{State: needs.Met}}, len(list))
	for i, n := range list {
		if n.Kind == needs.Module {
			results[i] = hostneeds.Examiner{Host: &b.linux, Supports: supports}.Examine(list[i : i+1])[0]
		}
	}
	return results, nil
}

// setOwned passes on what the hooks know about the groups that this director owns.
func (b *balancer) setOwned(groups map[string]track.Start) {
	b.tracker.SetOwned(groups)
	b.needs.SetOwned(groups)
}
