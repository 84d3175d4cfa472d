package agent

import (
	"context"
	"log/slog"
	"slices"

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

// warnOfPrimaries tells the operator who stops this agent if that may hand an address to a stale primary.
func (a *Agent) warnOfPrimaries(ctx context.Context, log *slog.Logger) {
	if !slices.ContainsFunc(a.replica.Tracks(), tracked.Director.HasPrimary) {
		return
	}
	if warning := status.Contested(ctx, a.reporter.Member, peers.Directors(a.node.State()), a.node.ID()); warning != "" {
		log.Warn("this agent is stopping, although " + warning)
	}
}
