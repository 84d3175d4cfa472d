package agent

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/director"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/director/primacy"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/members/turns"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/metrics"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/nextstart"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reload"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/history"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/outbox"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/outbox/mail"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/outbox/webhook"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/roleevents"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/status"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/initialvips"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiserver"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// Agent is one node. It builds the parts, connects them, and serves requests from its peers.
type Agent struct {
	settings  *notify.Value[configs.Config] // in effect; reloader writes it
	reloader  *reload.Reloader
	nextStart *nextstart.Watcher
	server    *apiserver.Server // set before the parts start
	recorder  *metrics.Recorder
	pace      *status.Pace
	node      *cluster.Node
	asked     peers.Node // node, for the questions of API clients
	replica   *replica.Replica
	events    *events.Log
	file      *events.File
	copies    *events.File
	collector *events.Collector
	history   *history.Keeper
	unsent    *outbox.Faults
	tenure    *roleevents.Watcher
	reporter  *status.Reporter
	prover    *status.Prover // nil on a witness
	turns     *turns.Keeper
	initial   *initialvips.Writer
	tracks    director.Tracks
	primacy   *primacy.Keeper
	prompter  vip.Prompter     // from the rules of a pair to the keeper
	arp       *arplimit.Budget // shared by the node and the keeper
	balancer  *balancer        // nil on a witness
}

// open builds the parts of the agent that settings describes. It starts nothing.
func open(ctx context.Context, settings *notify.Value[configs.Config], opts Options, shared *secret.Secret) (*Agent, error) {
	cfg := *settings.Get()
	fingerprints, err := nextstart.Fingerprints(shared)
	if err != nil {
		return nil, err
	}

	a := &Agent{settings: settings, recorder: metrics.NewRecorder(), pace: &status.Pace{}, unsent: &outbox.Faults{}}
	a.events = events.NewLog(cfg.Node, a.recorder, opts.Logger.With("part", "events"))
	a.arp = arplimit.New(func() int { return settings.Get().VIP.ARPLimit })
	// The node and its owner need each other. The node comes first, because it locks the data directory, and it
	// calls nobody before it runs.
	var owner struct{ cluster.Owner }
	if err := a.openNode(cfg, shared, &owner, opts); err != nil {
		return nil, err
	}
	// systemd repeats a refused start every few seconds, so it must come before any event, mail or hook.
	if err := a.node.CheckMembers(ctx); err != nil {
		return nil, errors.Join(err, a.node.Close())
	}
	a.asked = peers.Sharing(a.node)
	a.file = a.events.OpenFile(cfg.DataDir)
	a.collector = events.NewCollector(a.asked, a.events)
	a.copies = a.collector.OpenCopies(cfg.DataDir)
	a.primacy = primacy.Open(primacy.Config{Node: a.node, DataDir: cfg.DataDir, Logger: opts.Logger.With("part", "track")})
	var reported status.Director
	var listeners func() []track.Listener
	if cfg.Role == configs.Director {
		b, err := openBalancer(ctx, settings, opts, shared, a.node, a.replica, a.events, &a.prompter, a.arp, a.primacy)
		if err != nil {
			return nil, errors.Join(err, a.node.Close())
		}
		a.balancer, a.tenure, reported, listeners = b, b.tenure, b.director, b.tracker.Listeners
		owner.Owner = b.director.Owner()
	} else {
		a.tenure = roleevents.OfWitness(a.events)
		owner.Owner = witness{a.tenure}
	}
	a.nextStart = a.watchStart(shared)
	a.reloader = a.newReloader(opts, shared)
	a.turns = turns.New(cfg.DataDir, turnDirector{a.replica, a, cfg.Node}, opts.Logger.With("part", "turns"))
	a.initial = initialvips.New(initialvips.Config{Settings: settings, Node: a.node, Replica: a.replica, Logger: opts.Logger.With("part", "vip")})
	a.reporter = status.New(status.Config{
		Settings: settings.Get, Version: opts.Version, Node: a.node, Replica: a.replica, Director: reported, Tenure: a.tenure, Pace: a.pace,
		Outbox: a.unsent, Start: a.startFaults, Space: a.nextStart.Space, Secrets: fingerprints, Initial: a.initial, Listeners: listeners,
		Silence: func(name string) time.Duration { return a.history.Silence(name) },
	})
	kept := history.Config{
		Name: cfg.Node, DataDir: cfg.DataDir, Node: a.node, Events: a.events, Collector: a.collector, Changed: a.replica.Changed,
		Logger: opts.Logger.With("part", "events"),
	}
	if b := a.balancer; b != nil {
		a.prover = &status.Prover{
			Reporter: a.reporter, Tracker: b.tracker, Role: b.role, Doubts: a.node.Doubts, VIPs: b.path.Status, ClosedPorts: b.closedPorts,
			Clients: b.clients, Working: b.unserved.Working, EndedUnanswered: func(group string) bool { return a.history.EndedUnanswered(group) },
			WhyDown: b.checker.WhyDown,
		}
		a.prover.UsedPorts = b.clients.UsedPorts
		kept.Look, kept.Tracked, kept.VIPs, kept.Hooks = a.prover.Look, b.tracker.Changed, b.path.Changed, b.hooks.Progressed
	}
	a.history = history.Open(kept)
	return a, nil
}

// openNode builds the cluster node and the replica.
func (a *Agent) openNode(cfg configs.Config, shared *secret.Secret, owner cluster.Owner, opts Options) (err error) {
	changed := &notify.Change{}
	machine := fsm.New(changed.Tell)
	settings := clusterConfig(cfg, opts.Logger, machine)
	settings.Secret, settings.Owner, settings.Version = shared, owner, opts.Version
	settings.WatchNetworks = opts.Kernel == nil && opts.VIPs == nil && !opts.Dev // the agent uses this host's network
	settings.Solitary = opts.Dev                                                 // even a loopback address can be reached from outside, with route_localnet
	if opts.File != "" {
		settings.File, _ = filepath.Abs(opts.File) // without it, advice names the default file
	}
	settings.Abstains = func() string { return abstention(a.settings.Get().Cluster) }
	settings.Declares = func() string { return a.tracks.Declare(a.settings.Get()) }
	settings.OnRepair = func(from string) {
		a.events.Add(api.Event{Kind: events.Repaired, Cause: "this node's replicated state was replaced with that of " + from})
	}
	settings.OnSwap = func(in, out, why string) {
		a.events.Add(api.Event{Kind: events.VoteMoved, Cause: in + " votes instead of " + out + ": " + why})
	}
	settings.Pair.Recovered = func(dead string) {
		a.events.Add(api.Event{Kind: events.Recovered, Cause: dead + " was declared dead; this node is the only member, and accepts changes"})
	}
	settings.Pair.ChangesAlone = func() bool { return a.settings.Get().Cluster.ChangesAlone }
	settings.Pair.ARP = a.arp
	settings.Pair.VIPs = vipNames(func() fsm.State { return a.replica.State() })
	settings.Pair.VIPsOf = vipsOfSlots(func() fsm.State { return a.replica.State() })
	settings.Handler, settings.Stream, settings.OnChange = a.handle, a.stream, changed.Tell
	settings.Pair.ReadAhead = func(last uint64, read func(uint64, *raft.Log) error) error { return a.replica.ReadAhead(last, read) }
	settings.OnGrant = func(took time.Duration) { a.recorder.Lease(took); a.pace.Granted(took) }
	settings.OnWrite = func(took time.Duration) { a.recorder.Disk(took); a.pace.Wrote(took) }
	if cfg.Role == configs.Director {
		settings.Sync = func(ctx context.Context, from string, conn net.Conn) { a.balancer.connections.Serve(ctx, from, conn) }
		settings.Groups = func() []cluster.Group { return a.balancer.director.LeasedGroups() }
		settings.Networks = func() map[string]cluster.Network { return a.balancer.director.Networks() }
		settings.Warm = func() bool { return a.balancer.director.KnowsConnections() }
		settings.Proof = func(ctx context.Context, heir string, slots slot.Set) error {
			prove := func() error { return a.balancer.connections.AskProof(ctx, heir, slots) }
			return ingress.ProveAnnounced(ctx, a.balancer.path, slots, prove)
		}
		settings.Claim = func() cluster.Claim { return a.balancer.claim() }
		settings.MACs = func() string { return ingress.MACs(a.balancer.path) }
		settings.Addresses = func() []netip.Addr { return a.balancer.path.Status().Addresses }
		settings.Pair.Announce, settings.Pair.PeerDeaf = a.prompter.Announce, a.prompter.AnswerAll
		settings.Pair.SetVoice = a.prompter.SetVoice
	}
	if a.node, err = cluster.New(settings); err != nil {
		return err
	}
	a.replica = replica.New(replica.Config{
		Name: cfg.Node, Node: a.node, Machine: machine, Changed: changed, Recorder: a.recorder, Tracks: agentTracks{a}, Logger: opts.Logger,
		GossipPort: uint16(cfg.Cluster.GossipPort), API: cfg.API.Listen, Events: a.events,
	})
	return nil
}

// start starts the parts in group. When ctx ends, they stop in four stages: the groups, after the active role, then
// the node, those that manage the host, and those that record events. The channel gets the node's error if its disk has stalled.
func (a *Agent) start(ctx context.Context, group *errgroup.Group, log *slog.Logger) <-chan error {
	// The kernel and the VIPs are managed until the node has handed over leadership.
	host, leave := context.WithCancel(context.WithoutCancel(ctx))
	recording, recorded := context.WithCancel(context.WithoutCancel(ctx)) // ends after the last event
	member := ctx
	if a.balancer != nil {
		var left context.CancelFunc
		member, left = context.WithCancel(host)
		context.AfterFunc(ctx, func() {
			a.balancer.director.LeaveGroups(host, a.node.Leave)
			extendStop(ctx, func() time.Duration { return 2 * a.settings.Get().LongestWait() }, log)
			a.balancer.hooks.Leave(host, a.node.Leave)
			left()
		})
		a.balancer.start(ctx, host, recording, group)
		group.Go(func() error { return a.primacy.Run(member, a.balancer.director) }) // ends with the node, which then hears nobody
		group.Go(func() error { extendStop(recording, a.balancer.hooks.StopTime, log); return nil })
	} else {
		group.Go(func() error { return a.primacy.Run(member, nil) })
		group.Go(func() error { a.replica.CatchUp(ctx); return nil }) // as a director does: until then, tokens are unknown
	}
	stalled := make(chan error, 1)
	group.Go(func() error {
		defer leave()
		err := a.node.Run(member)
		if errors.Is(err, cluster.ErrDiskStalled) {
			stalled <- err
		}
		if errors.Is(err, cluster.ErrSuperseded) {
			a.events.Add(api.Event{Kind: events.Superseded, Cause: err.Error() + "; it moves its data aside, and joins as a new node"})
		}
		if err == nil && a.balancer != nil {
			a.balancer.director.AwaitBackup()
		}
		return err
	})
	group.Go(func() error { defer recorded(); return a.tenure.Run(ctx, host.Done()) })
	group.Go(func() error { return a.file.Run(recording) })
	group.Go(func() error { return a.copies.Run(recording) })
	group.Go(func() error { return a.history.Run(ctx, recording) })
	group.Go(func() error { return a.pace.Run(ctx) })
	group.Go(func() error { return a.reporter.Run(ctx) })
	group.Go(func() error { return a.turns.Run(ctx) })
	group.Go(func() error { return a.nextStart.Run(ctx) })
	group.Go(func() error { return a.initial.Run(ctx) })
	group.Go(func() error { return a.replica.UndoUnconfirmed(ctx, a.events) })
	group.Go(func() error { return a.replica.EndDeadlines(ctx) })
	group.Go(func() error { return a.replica.WatchServers(ctx) })
	group.Go(func() error { return a.replica.EndWaits(ctx) })
	group.Go(func() error { return a.replica.ReportChanges(ctx, a.events) })
	group.Go(func() error {
		return webhook.Run(recording, webhook.Config{Settings: a.settings, Events: a.events, Faults: a.unsent, Recorder: a.recorder, Logger: log.With("part", "events")})
	})
	group.Go(func() error {
		return mail.Run(recording, mail.Config{Settings: a.settings, Events: a.events, Faults: a.unsent, Logger: log.With("part", "events")})
	})
	group.Go(func() error { return a.reportFaults(ctx) })
	return stalled
}

// close closes this host's kernel. It is called after the last part has stopped.
func (a *Agent) close() error {
	if a.balancer == nil {
		return nil
	}
	return errors.Join(a.balancer.connections.Close(), a.balancer.kernel.close())
}
