package members

import (
	"context"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/status"
)

// contested returns a warning if a drain of m would move a group from one primary to another.
func (ms *Manager) contested(ctx context.Context, m cluster.Member) string {
	if !slices.ContainsFunc(ms.movable(), ms.replica.Tracks().Follows) { // a routine drain asks no other director
		return ""
	}
	return status.Contested(ctx, ms.reporter.Member, peers.Directors(ms.node.State()), m.ID)
}
