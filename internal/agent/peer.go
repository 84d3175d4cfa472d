package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/connsync"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/director/primacy"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/history"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

// handle serves a request from another agent.
func (a *Agent) handle(ctx context.Context, from, method string, body []byte) ([]byte, error) {
	switch method {
	case peers.Applied:
		var loop *reconcile.Loop
		if a.balancer != nil {
			loop = a.balancer.loop
		}
		return a.replica.Applied(ctx, body, loop)
	case peers.Placed:
		return peers.Answer(ctx, method, body, func(ctx context.Context, q replica.PlacedRequest) (struct{}, error) {
			if a.balancer == nil {
				return struct{}{}, a.replica.Placed(ctx, q, nil)
			}
			return struct{}{}, a.replica.Placed(ctx, q, a.balancer.director.AwaitPlaced)
		})
	case peers.Status:
		own := a.reporter.Own()
		if a.balancer != nil {
			a.balancer.meter.AddRates(ctx, own.Groups)
			a.prover.Report(&own)
		}
		return json.Marshal(own)
	case peers.Clients:
		if a.balancer != nil {
			return peers.Answer(ctx, method, body, a.balancer.recent.Answer)
		}
	case peers.Primaries:
		return peers.Answer(ctx, method, body, func(_ context.Context, w primacy.Word) (primacy.Word, error) { return a.primacy.Answer(from, w), nil })
	case peers.Trust:
		return peers.Answer(ctx, method, body, func(_ context.Context, t primacy.Trust) (bool, error) { return a.primacy.Trust(t), nil })
	case peers.Events:
		return peers.Answer(ctx, method, body, a.collector.Own)
	case peers.Spans:
		return peers.Answer(ctx, method, body, func(ctx context.Context, q history.Request) (history.Answer, error) {
			return a.history.Answer(ctx, from, q), nil
		})
	}
	if a.balancer == nil {
		return nil, refuseAsWitness(method)
	}
	return a.balancer.handle(ctx, from, method, body)
}

// handle serves a request that only a director can answer.
func (b *balancer) handle(ctx context.Context, from, method string, body []byte) ([]byte, error) {
	switch method {
	case peers.Connections:
		return peers.Answer(ctx, method, body, b.meter.Connections)
	case peers.OwnConnections:
		return peers.Answer(ctx, method, body, b.meter.OwnConnections)
	case peers.Census:
		return peers.Answer(ctx, method, body, b.meter.Census)
	case peers.Sockets:
		return peers.Answer(ctx, method, body, b.meter.Sockets)
	case peers.OwnTraffic:
		return peers.Answer(ctx, method, body, b.meter.OwnTraffic)
	case peers.OwnWhy:
		return peers.Answer(ctx, method, body, b.explainer.Own)
	case peers.Services:
		return peers.Answer(ctx, method, body, b.meter.Services)
	case peers.Why:
		return peers.Answer(ctx, method, body, b.explainer.Explain)
	case peers.Health:
		return peers.Answer(ctx, method, body, b.checker.Health)
	case peers.Examine:
		return peers.Answer(ctx, method, body, b.examine)
	case peers.Needs:
		return peers.Answer(ctx, method, body, b.supply)
	case peers.TryServers:
		return peers.Answer(ctx, method, body, b.tryServers)
	case peers.NewVIPs:
		return peers.Answer(ctx, method, body, b.newVIPs.Answer)
	case peers.Reach:
		return peers.Answer(ctx, method, body, b.checker.Reach)
	case peers.InUse:
		return peers.Answer(ctx, method, body, b.inherited.InUse)
	case peers.Inherit:
		return peers.Answer(ctx, method, body, b.checker.Inherit)
	case peers.Pinged:
		return peers.Answer(ctx, method, body, b.checker.Pinged)
	case peers.Shortfall:
		return json.Marshal(b.checker.Shortfall())
	case peers.Drainer:
		return peers.Answer(ctx, method, body, b.director.ExpectDrain)
	case peers.Undone:
		return peers.Answer(ctx, method, body, func(_ context.Context, group string) (bool, error) { return b.hooks.Undone(from, group), nil })
	case peers.Ports:
		return peers.Answer(ctx, method, body, func(_ context.Context, c handshakes.Copy) (struct{}, error) {
			b.clients.Receive(from, c)
			return struct{}{}, nil
		})
	case peers.Forget:
		return peers.Answer(ctx, method, body, b.clients.Forget)
	case peers.Closures:
		if b.kernel.onHost() {
			return json.Marshal(b.comparer.Closures())
		}
	case peers.Uses:
		if b.kernel.onHost() {
			return peers.Answer(ctx, method, body, b.comparer.Uses)
		}
	case peers.Left:
		b.hooks.Left(from)
		return json.Marshal(struct{}{})
	case peers.RunHook:
		return peers.Answer(ctx, method, body, b.repeatHook)
	case peers.ServerOrder:
		return peers.Answer(ctx, method, body, b.order.Answer)
	case peers.Reconcile:
		return nil, b.loop.Now(ctx)
	case peers.Prove:
		return peers.Answer(ctx, method, body, func(ctx context.Context, slots slot.Set) (connsync.Proof, error) {
			proof, err := b.connections.Prove(ctx, from, slots)
			if proof.Lacks == "" || proof.Relies {
				b.director.ExpectSlots(slots)
			}
			return proof, err
		})
	case peers.StreamCost:
		return peers.Answer(ctx, method, body, b.connections.StreamCost)
	case peers.TakeOver:
		return nil, b.connections.TakeOver(ctx, body)
	case peers.SyncAddresses:
		return b.connections.Addresses()
	case peers.Receive:
		return b.director.ReceiveRelayed(ctx, body)
	}
	return nil, peers.Unknown(method)
}

// examine answers a question about VIPs, both inside and outside groups.
func (b *balancer) examine(ctx context.Context, q impact.Question) (impact.Answer, error) {
	answer, err := b.path.Examine(ctx, q)
	if err == nil && b.announcer != nil {
		err = b.announcer.Examine(q.Anycast, answer)
	}
	if cfg := b.settings.Get(); err == nil && !q.Owned.IsZero() {
		q.Owned.Examine(impact.Settings{BackupOnly: b.kernel.onHost() && host.BackupOnly(), Holds: cfg.Cluster.OnQuorumLoss == configs.Hold, Sources: cfg.Checks.Sources}, answer)
	}
	return answer, err
}

// tryServers answers peers.TryServers. Only a director that can forward clients sends packets to their servers.
func (b *balancer) tryServers(ctx context.Context, trials []impact.Trial) ([]impact.Outcome, error) {
	if b.trier == nil {
		return nil, errors.New("this agent serves no traffic")
	}
	if _, err := b.kernel.client.Info(ctx); err != nil {
		return nil, err
	}
	return b.trier.Try(ctx, trials)
}

// stream answers another agent's request for a stream.
func (a *Agent) stream(ctx context.Context, _, method string, w io.Writer) error {
	switch method {
	case peers.ConnectionStream, peers.GroupStream, peers.TranslationStream, peers.GroupTranslationStream:
	default:
		return fmt.Errorf("unknown stream %q; is the peer a newer version?", method)
	}
	if a.balancer == nil {
		return connsync.ErrNoConnections
	}
	return a.balancer.connections.Stream(ctx, method, w)
}
