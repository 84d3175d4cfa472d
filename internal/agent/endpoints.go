package agent

import (
	"context"
	"crypto/tls"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/hooks"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/members"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/members/turns"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reload"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/history"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/status"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/why"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/traffic"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/servers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiserver"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
)

// endpoints implements api.Agent: each part of an agent answers the requests for its resources.
type endpoints struct {
	*replica.Replica
	replica.TokenStore
	replica.Archive
	*status.Reporter
	status.Monitor
	*members.Manager
	*events.Collector
	servers.Inspector
	reloader *reload.Reloader
	turns    *turns.Keeper
	node     peers.Node
	history  *history.Keeper
	statuses *peers.Shared[api.Status]
}

func (a *Agent) endpoints(cluster, version string, secrets replica.Secrets, authority [32]byte) api.Agent {
	var checker *servers.Checker
	if a.balancer != nil {
		checker = a.balancer.checker
	}
	manager := members.New(a.node, a.replica, a.reporter)
	manager.Hold = a.settings.Get().Cluster.OnQuorumLoss == configs.Hold
	return endpoints{
		Replica:    a.replica,
		TokenStore: replica.NewTokenStore(a.replica, a.reporter.Status, secrets, authority),
		Archive:    replica.NewArchive(a.replica, cluster, secrets.Authorities...),
		Reporter:   a.reporter,
		Monitor:    status.NewMonitor(a.reporter, a.recorder, version),
		Manager:    manager,
		Collector:  a.collector,
		Inspector:  servers.NewInspector(a.asked, a.replica, checker),
		reloader:   a.reloader,
		turns:      a.turns,
		node:       a.asked,
		history:    a.history,
		statuses:   &peers.Shared[api.Status]{},
	}
}

// Status implements api.Agent. The time that a caller has waited is not taken from the members, whose answers have a
// limit of their own.
func (e endpoints) Status(ctx context.Context) (api.Status, error) {
	ctx = context.WithoutCancel(ctx) // a caller that gave up would otherwise ask all members on its own
	return e.statuses.Ask(ctx, "", func() (api.Status, error) { return e.Reporter.Status(ctx) })
}

// ServiceRecord implements api.Agent.
func (e endpoints) ServiceRecord(ctx context.Context) spans.Record { return e.history.Record(ctx) }

// Services implements api.Agent.
func (e endpoints) Services(ctx context.Context, query api.ServicesQuery) (api.ServicesReport, error) {
	table, asked := e.State().Table(), traffic.Query{ServicesQuery: query}
	if table.Len() > 0 {
		asked.Reported = e.reported(ctx).Services(table)
	}

	report, err := traffic.Ask(ctx, e.node, table, asked)
	report.Alone = e.Alone(ctx)
	return report, err
}

// Reload implements api.Agent.
func (e endpoints) Reload(ctx context.Context, by string) (api.Reloaded, error) {
	return e.reloader.Reload(ctx, by)
}

// HoldTurn implements api.Agent.
func (e endpoints) HoldTurn() (release func(), err error) { return e.turns.HoldTurn() }

// RunHooks implements api.Agent.
func (e endpoints) RunHooks(ctx context.Context, q api.HookRequest) ([]api.HookRun, error) {
	return hooks.RunAll(ctx, e.node, q)
}

// Forget implements api.Agent.
func (e endpoints) Forget(ctx context.Context, q api.ForgetRequest) (api.Forgotten, error) {
	return handshakes.ForgetEverywhere(ctx, e.node, q)
}

// Why implements api.Agent.
func (e endpoints) Why(ctx context.Context, query api.WhyQuery) (api.Why, error) {
	answer, err := why.Ask(ctx, e.node, e.State().Table(), query)
	if err == nil {
		why.StartFrom(e.reported(ctx), query, &answer)
	}
	return answer, err
}

// Health implements api.Agent.
func (e endpoints) Health(ctx context.Context, query api.HealthQuery) (api.HealthReport, error) {
	health, err := e.Inspector.Health(ctx, query)
	if err != nil {
		return health, err
	}

	report := e.reported(ctx)
	faults := report.Faults
	if query.Service != nil {
		faults = report.About(*query.Service)
	}
	for _, f := range faults {
		if !clients.IsOwn(f) {
			health.Warnings = append(health.Warnings, clients.Line(f))
		}
	}
	return health, nil
}

// reported returns what status says about single services, so that no other answer contradicts it.
func (e endpoints) reported(ctx context.Context) clients.Report {
	status, _ := e.Status(ctx) // it has a fault for whatever it cannot find out
	return clients.ReportOf(status)
}

// serve starts the listeners of the API in group.
func serve(ctx context.Context, cfg configs.API, server *apiserver.Server, remote *tls.Config, group *errgroup.Group) {
	group.Go(func() error { return server.Run(ctx, cfg.Socket) })
	group.Go(func() error { return server.RunRead(ctx, api.ReadSocket(cfg.Socket)) })
	if cfg.Listen.IsValid() {
		group.Go(func() error { return server.RunRemote(ctx, cfg.Listen, remote) })
	}
	if cfg.Metrics.IsValid() {
		group.Go(func() error { return server.RunMonitor(ctx, cfg.Metrics) })
	}
}
