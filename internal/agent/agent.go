package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/doctor"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiserver"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// stalledTimeout is how long an agent with a stalled disk waits for its parts to stop. In that time the keeper
// shuts the fence and removes the VIPs, which needs no disk.
const stalledTimeout = 3 * time.Second

// Options are settings from the command line, in addition to the configuration.
type Options struct {
	Logger  *slog.Logger // nil discards
	Version string       // logged at startup, and shown in status
	Dev     bool         // listen on no port; without ip_vs, use an in-memory kernel

	// File is the path of the configuration. The agent reports changes of it, and applies them when the API or an
	// element of Reload asks for that. "": the agent never reloads.
	File   string
	Reload <-chan struct{}

	// Kernel and VIPs replace this host's kernel and keeper in tests.
	Kernel reconcile.Kernel
	VIPs   Keeper
}

// Run runs a node until ctx ends, and then returns nil. It returns an error if a part
// fails. The error matches cluster.ErrRemoved if the node was removed from its cluster, and
// cluster.ErrDiskStalled if its disk accepts no writes. After ErrDiskStalled the process
// must exit, because parts of the agent may still be blocked in a write.
//
// The kernel keeps its table, connections and sync daemons. A removed director also does what ReleaseAll does.
func Run(ctx context.Context, cfg configs.Config, opts Options) error {
	if opts.Logger == nil {
		opts.Logger = slog.New(slog.DiscardHandler)
	}
	settings := notify.NewValue(cfg)
	for {
		// This repeats only after a node has joined a pair and was superseded again.
		if err := runNode(ctx, settings, opts); errors.Is(err, cluster.ErrRemoved) {
			withdraw(ctx, cfg, opts)
			return err
		} else if !errors.Is(err, cluster.ErrSuperseded) {
			return err
		} else if ctx.Err() != nil {
			return nil
		}
	}
}

// runNode runs the agent for as long as its node keeps its id. All parts depend on that, and on the node's log.
func runNode(ctx context.Context, settings *notify.Value[configs.Config], opts Options) error {
	cfg, log := *settings.Get(), opts.Logger
	shared, err := prepare(cfg)
	if err := errors.Join(err, checkFounding(cfg)); err != nil {
		return err
	}
	for _, f := range doctor.Secret(cfg) {
		log.Warn(f.String())
	}
	remote, authority, err := remoteTLS(cfg, shared)
	if err != nil {
		return err
	}
	secrets, err := loadedSecrets(shared)
	if err != nil {
		return err
	}
	if err := checkCertificate(cfg); err != nil { // this must not keep a director out of the cluster
		log.Warn("other machines cannot use the API", "error", err)
	}
	a, err := open(ctx, settings, opts, shared)
	if err != nil {
		return err
	}
	defer a.close()

	// All parts keep working while a stop waits for the next owner. A part that fails ends that wait.
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	group, running := errgroup.WithContext(running)
	defer context.AfterFunc(ctx, func() { a.node.AwaitHeirs(running); stop() })()
	ctx = running

	server := apiserver.NewServer(a.endpoints(cfg.Cluster.Name, opts.Version, secrets, authority), log.With("part", "api"))
	a.server = server
	stalled := a.start(ctx, group, log)
	group.Go(func() error { return a.replica.BindTokens(ctx, secrets) })
	serve(ctx, cfg.API, server, remote, group)
	group.Go(func() error {
		notifySystemd(ctx, server.Listening(), func() { a.reporter.Own() }, log)
		return nil
	})
	group.Go(func() error {
		select {
		case <-server.Listening(): // a reload ends by telling systemd that the agent is ready
		case <-ctx.Done():
		}
		return a.reloader.Run(ctx)
	})
	log.Info("started", "node", cfg.Node, "cluster", cfg.Cluster.Name, "role", cfg.Role, "id", a.node.ID(), "version", opts.Version)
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
	if errors.Is(err, cluster.ErrCopied) && a.balancer != nil {
		a.balancer.leaveReserve(log)
	}
	if err != nil {
		return fmt.Errorf("agent %s: %w", cfg.Node, err)
	}
	log.Info("stopped; the kernel keeps its table, connections and sync daemons", "node", cfg.Node)
	return nil
}
