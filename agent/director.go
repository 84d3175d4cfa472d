package agent

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/conns"
	"github.com/ipvs-ha/ipvs-ha/health"
	"github.com/ipvs-ha/ipvs-ha/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/reconcile"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/track"
)

// A director is the part of an agent that balances traffic: it makes this host's kernel and VIPs
// follow the replicated table and the role of this node. A witness has none.
type director struct {
	cfg     configs.Config
	replica *replica
	events  *events
	owner   *owner
	started time.Duration // when the agent started, as time since boot

	role        currentRole                 // follow writes it
	otherMaster atomic.Pointer[otherMaster] // the last sync master of another cluster; nil = none; findMasters writes it
	reception   atomic.Pointer[reception]   // nil = not known yet; watchReception writes it

	// open sets these fields before any part runs.
	loop     *reconcile.Loop
	keeper   Keeper            // nil when this node takes no VIPs
	counter  connectionCounter // this host's kernel; nil = it cannot count
	sampler  *sampler
	listing  chan struct{} // size 1: full while the kernel is listing its connections; nil = it lists none
	tracker  *track.Tracker
	checker  *checker
	hooks    *hooks
	standby  *conns.Follower // copies the active director's connections; nil = this host's kernel is a fake
	table    *conns.Table    // the connections of this host's kernel; nil = the kernel is a fake
	inMemory bool            // the kernel is an in-memory fake, for --dev without ip_vs
}

func newDirector(cfg configs.Config, r *replica, e *events, o *owner) *director {
	d := &director{cfg: cfg, replica: r, events: e, owner: o, started: boottime.Now()}
	o.role, o.fitness, o.relay = &d.role, d.fitness, d.relay
	d.hooks = &hooks{
		cfg: cfg, events: e, log: r.log.With("part", "hooks"), standing: d.standing,
		tell: command.NewClient(cfg.Checks.Socket, health.ErrNoResult).Tell,
	}
	o.fenced, o.length = cfg.VIP.Fence == configs.NFT, cfg.Cluster.Timings().Lease
	return d
}

// open opens this host's kernel and reads what a previous run recorded. The caller calls close after the last part
// has stopped.
func (d *director) open(ctx context.Context, opts Options) (close func() error, err error) {
	k, close, err := d.openKernel(ctx, opts)
	if err != nil {
		return nil, err
	}
	d.counter, _ = k.(connectionCounter)
	d.sampler = &sampler{kernel: k, counter: d.counter, turn: make(chan struct{}, 1)}
	if d.onHost(opts) {
		d.listing = make(chan struct{}, 1)
		d.openConnections()
		closeKernel := close
		close = func() error { return errors.Join(d.table.Close(), closeKernel()) }
	}
	d.loop, err = reconcile.New(reconcile.Config{
		Kernel:        k,
		Sysctls:       d.sysctls(opts),
		DataDir:       d.cfg.DataDir,
		Exclusive:     d.cfg.Ownership == configs.Exclusive,
		DriftInterval: d.cfg.Reconcile.Interval,
		Logger:        d.replica.log.With("part", "reconcile"),
	})
	if err == nil {
		d.keeper, err = d.newKeeper(opts)
	}
	if err != nil {
		return nil, errors.Join(err, close())
	}
	d.owner.keeper = d.keeper
	d.tracker = d.newTracker()
	d.checker = newChecker(d.replica, &d.role, d.events, proberConfig(d.cfg, d.replica))
	return close, nil
}

// start starts the parts of the director in group. Those that manage the kernel and the VIPs run
// until host ends, which is after the node has handed over leadership.
func (d *director) start(ctx, host context.Context, group *errgroup.Group, opts Options) {
	group.Go(func() error { return d.loop.Run(host) })
	group.Go(func() error { return d.tracker.Run(ctx) })
	group.Go(func() error { return d.follow(host) })
	group.Go(func() error { return d.checker.prober.Run(ctx) })
	group.Go(func() error { return d.checker.run(host) })
	group.Go(func() error { return d.checker.report(ctx) })
	group.Go(func() error { return d.checker.secondOpinion(ctx) })
	group.Go(func() error { return d.checker.observe(ctx) })
	if d.onHost(opts) {
		group.Go(func() error { return d.findMasters(ctx) })
		group.Go(func() error { return d.standby.Run(ctx) })
		group.Go(func() error { return d.guardSync(ctx) })
		group.Go(func() error { return d.watchReception(ctx) })
	}
	if d.keeper != nil {
		group.Go(func() error { return d.keeper.Run(host) })
	}
}

// awaitBackup waits, for a limited time, until a former active director runs its backup
// daemon, which starts after the VIPs are gone. With a backup daemon, the kernel learns of
// new connections even while no agent runs.
func (d *director) awaitBackup() {
	d.replica.changed.Tell() // if no other node takes the role, no other event reports its end
	patience := time.NewTimer(2 * syncd.BackupDelay)
	defer patience.Stop()
	for {
		rounds := d.loop.Changed()
		if daemons := d.loop.Status().Daemons; len(daemons) != 1 || daemons[0].State != ipvs.Master {
			return
		}
		select {
		case <-rounds:
		case <-patience.C:
			return
		}
	}
}
