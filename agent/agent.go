// Package agent builds the parts of one node and connects them. It derives the desired
// state of the kernel from the replicated table and the node's role, and implements the
// API.
package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/secret"
	"github.com/ipvs-ha/ipvs-ha/metrics"
	"github.com/ipvs-ha/ipvs-ha/reconcile"
	"github.com/ipvs-ha/ipvs-ha/vip"
)

// stalledTimeout is how long an agent with a stalled disk waits for its parts to stop. In that time the keeper
// shuts the fence and removes the VIPs, which needs no disk.
const stalledTimeout = 3 * time.Second

// Options are settings from the command line, in addition to the configuration.
type Options struct {
	Logger  *slog.Logger // nil discards
	Version string       // logged at startup
	Dev     bool         // without ip_vs, use an in-memory kernel

	// Kernel and VIPs replace this host's kernel and keeper in tests.
	Kernel reconcile.Kernel
	VIPs   Keeper
}

// Keeper is the part of *vip.Keeper that an agent uses.
type Keeper interface {
	Run(ctx context.Context) error
	Set(all []vip.Address, until time.Duration)
	SetRealServer(r vip.RealServer)
	Prepare(soon time.Duration)
	Uplinks() []vip.Uplink
	Relay(ctx context.Context, to []vip.Uplink) error
	Receive(ctx context.Context, from []vip.Uplink) ([]vip.Uplink, error)
	Status() vip.Status
	Changed() <-chan struct{}
	Resigned() <-chan struct{}
}

// Agent is one node. It builds the parts, connects them, and serves requests from its peers.
type Agent struct {
	recorder *metrics.Recorder
	replica  *replica
	director *director // nil on a witness
	events   *events
	watcher  *watcher
	reporter *reporter
	members  *members
	journal  *journal
}

// endpoints implements api.Node: each part of an agent answers the requests for its resources.
type endpoints struct {
	*replica
	*reporter
	*members
	*journal
	inspector
	monitor
	tokens
}

var _ api.Node = endpoints{}

// newAgent returns the agent that cfg describes, and the owner of its VIPs. It opens nothing and
// starts nothing.
func newAgent(cfg configs.Config, log *slog.Logger) (*Agent, *owner) {
	a := &Agent{recorder: metrics.NewRecorder(), replica: newReplica(cfg.Node, log)}
	a.replica.recorder = a.recorder
	a.events = &events{node: cfg.Node, log: log.With("part", "events"), recorder: a.recorder}
	a.watcher = &watcher{events: a.events, witness: cfg.Role == configs.Witness, tenures: make(chan cluster.Tenure, 64)}
	o := &owner{record: a.watcher.record, leased: a.replica.changed.Tell}
	if cfg.Role == configs.Director {
		a.director = newDirector(cfg, a.replica, a.events, o)
		a.watcher.role = &a.director.role
	}
	a.reporter = &reporter{cfg: cfg, replica: a.replica, director: a.director, watcher: a.watcher}
	a.members = &members{replica: a.replica, reporter: a.reporter}
	a.journal = &journal{replica: a.replica, events: a.events}
	return a, o
}

// Run runs a node until ctx ends, and then returns nil. It returns an error if a part
// fails. The error matches cluster.ErrRemoved if the node was removed from its cluster, and
// cluster.ErrDiskStalled if its disk accepts no writes. After ErrDiskStalled the process
// must exit, because parts of the agent may still be blocked in a write.
//
// The kernel keeps its table, connections and sync daemons.
func Run(ctx context.Context, cfg configs.Config, opts Options) error {
	log := opts.Logger
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	shared, err := readSecret(cfg)
	if err != nil {
		return err
	}
	if err := checkTick(cfg); err != nil {
		return err
	}
	remote, authority, err := remoteTLS(cfg, shared)
	if err != nil {
		return err
	}
	if err := checkCertificate(cfg); err != nil { // this must not keep a director out of the cluster
		log.Warn("other machines cannot use the API", "error", err)
	}
	a, owner := newAgent(cfg, log)
	settings := clusterConfig(cfg, log, a.replica.machine)
	settings.Secret, settings.Owner = shared, owner
	settings.Handler, settings.Stream, settings.OnChange = a.handle, a.stream, a.replica.changed.Tell
	settings.OnGrant = func(took time.Duration) { a.recorder.Lease(took); a.reporter.pace.granted(took) }
	settings.OnWrite = func(took time.Duration) { a.recorder.Disk(took); a.reporter.pace.wrote(took) }
	if a.director != nil {
		settings.MACs = a.director.macs
	}
	node, err := cluster.New(settings)
	if err != nil {
		return err
	}
	a.replica.node = node
	history := a.events.openHistory(cfg.DataDir)
	former := history.seen

	group, ctx := errgroup.WithContext(ctx)
	// The kernel and the VIPs are managed until the node has handed over leadership.
	host, leave := context.WithCancel(context.WithoutCancel(ctx))
	defer leave()
	if a.director != nil {
		closeKernel, err := a.director.open(ctx, opts)
		if err != nil {
			return errors.Join(err, node.Close())
		}
		defer closeKernel()
		a.watcher.keeper = a.director.keeper
		a.director.start(ctx, host, group, opts)
	}
	stalled := make(chan error, 1)
	group.Go(func() error {
		defer leave()
		err := node.Run(ctx)
		if errors.Is(err, cluster.ErrDiskStalled) {
			stalled <- err
		}
		if err == nil && a.director != nil {
			a.director.awaitBackup()
		}
		return err
	})
	recording, recorded := context.WithCancel(context.WithoutCancel(ctx)) // ends after the last event
	defer recorded()
	group.Go(func() error { defer recorded(); return a.watcher.run(ctx, host.Done()) })
	group.Go(func() error { return history.run(recording) })
	group.Go(func() error { return a.reporter.pace.run(ctx) })
	group.Go(func() error { return a.replica.undoUnconfirmed(ctx, a.events) })
	if a.director != nil {
		group.Go(func() error { return a.director.hooks.run(recording, former) })
	}
	for _, target := range cfg.Notify {
		group.Go(func() error { return newWebhook(target, cfg.DataDir, a.events).run(recording, former) })
	}
	server := api.NewServer(endpoints{
		a.replica, a.reporter, a.members, a.journal,
		inspector{a.replica, a.director},
		newMonitor(a.reporter, a.recorder, opts.Version),
		tokens{a.replica, a.reporter, authority},
	}, log.With("part", "api"))
	group.Go(func() error { return server.Run(ctx, cfg.API.Socket) })
	group.Go(func() error { return server.RunRead(ctx, api.ReadSocket(cfg.API.Socket)) })
	if cfg.API.Listen.IsValid() {
		group.Go(func() error { return server.RunRemote(ctx, cfg.API.Listen, remote) })
	}
	if cfg.API.Metrics.IsValid() {
		group.Go(func() error { return server.RunMonitor(ctx, cfg.API.Metrics) })
	}
	group.Go(func() error {
		notifySystemd(ctx, server.Listening(), func() { a.reporter.nodeStatus() }, log)
		return nil
	})
	log.Info("started", "node", cfg.Node, "cluster", cfg.Cluster.Name, "role", cfg.Role, "id", node.ID(), "version", opts.Version)
	ended := make(chan error, 1)
	go func() { ended <- group.Wait() }()
	select {
	case err = <-ended:
	case err = <-stalled:
		select {
		case <-ended:
		case <-time.After(stalledTimeout):
			log.Warn("exiting while parts of the agent are blocked in disk writes", "after", stalledTimeout)
		}
	}
	if err != nil {
		return fmt.Errorf("agent %s: %w", cfg.Node, err)
	}
	log.Info("stopped; the kernel keeps its table, connections and sync daemons", "node", cfg.Node)
	return nil
}

// Check reads the files that a configuration refers to.
func Check(cfg configs.Config) error {
	_, err := readSecret(cfg)
	return errors.Join(err, checkCertificate(cfg), checkTick(cfg))
}

// checkTick returns an error if the kernel's tick is too long for the leases.
func checkTick(cfg configs.Config) error {
	if err := cfg.Cluster.Timings().FitsTick(boottime.Tick()); err != nil {
		return fmt.Errorf("cluster.profile: %w; use a slower profile, or a kernel with a higher CONFIG_HZ", err)
	}
	return nil
}

// readSecret returns the cluster's secret, or nil if none is configured.
func readSecret(cfg configs.Config) (*secret.Secret, error) {
	if cfg.Cluster.SecretFile == "" {
		return nil, nil
	}
	s, err := secret.Read(cfg.Cluster.SecretFile)
	if err != nil {
		return nil, fmt.Errorf("cluster.secret_file: %w", err)
	}
	return s, nil
}

// clusterConfig returns the settings of cfg for the cluster. The caller adds the secret and the
// parts of the agent that the cluster calls.
func clusterConfig(cfg configs.Config, log *slog.Logger, machine *fsm.Machine) cluster.Config {
	return cluster.Config{
		Cluster:    cfg.Cluster.Name,
		Node:       cfg.Node,
		Witness:    cfg.Role == configs.Witness,
		DataDir:    cfg.DataDir,
		Address:    cfg.Cluster.Address,
		Port:       cfg.Cluster.Port,
		GossipPort: cfg.Cluster.GossipPort,
		Join:       cfg.Cluster.Join,
		Expect:     cfg.Cluster.Expect,
		Profile:    cfg.Cluster.Timings(),
		Hold:       cfg.Cluster.OnQuorumLoss == configs.Hold,
		FSM:        machine,
		MaxCommand: fsm.MaxCommandSize,
		Applied:    func() uint64 { return machine.State().Index() },
		Level:      fsm.MaxLevel,
		MinLevel:   func() int { return machine.State().Level() },
		Logger:     log.With("part", "cluster"),

		NoSuccession: !cfg.Cluster.Succession,
	}
}
