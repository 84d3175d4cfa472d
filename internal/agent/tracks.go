package agent

import (
	"context"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/director/primacy"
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

// handlePrimaries serves a request about the primaries of databases, and passes any other on.
func (a *Agent) handlePrimaries(ctx context.Context, from, method string, body []byte) ([]byte, error) {
	switch method {
	case peers.Primaries:
		return peers.Answer(ctx, method, body, func(_ context.Context, w primacy.Word) (primacy.Word, error) { return a.primacy.Answer(from, w), nil })
	case peers.Trust:
		return peers.Answer(ctx, method, body, func(_ context.Context, t primacy.Trust) (bool, error) { return a.primacy.Trust(t), nil })
	}
	return a.handle(ctx, from, method, body)
}
