package agent

import (
	"context"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/status"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
)

// agentTracks implements replica.Tracks.
type agentTracks struct{ *Agent }

func (a agentTracks) KnownTracks() tracked.Cluster {
	return a.tracks.All(a.settings.Get(), a.node.Declarations())
}

func (a agentTracks) AskTracks(ctx context.Context) tracked.Cluster {
	return a.tracks.All(a.settings.Get(), a.node.AskDeclarations(ctx))
}

func (a agentTracks) AskStatus(ctx context.Context) []api.NodeStatus {
	return status.AskReachable(ctx, a.reporter.Member, peers.Directors(a.node.State()))
}
