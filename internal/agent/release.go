package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/anycast"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/anycast/resetguard"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/natrules"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// Release removes the parts of the active role from this host, without an agent: first the VIPs, then the fence,
// and after syncd.FlushTime the master sync daemon, which has sent its buffered messages by then. The relay of
// packets to the next owner is removed when it expires. The guard of the backup sync daemon is also removed,
// because nothing would tell it about new members. The table stays. An agent running with the same configuration
// would restore all of them. Release succeeds if there is nothing to remove.
//
// If the agent has crashed, the other members are told that all its leases are free. The host stops serving anycast
// groups, but stays in reserve for them. With vip.attach, the fence stays while another program has a VIP on this host.
func Release(ctx context.Context, cfg configs.Config) error { return release(ctx, cfg, false) }

// ReleaseAll is like Release, but the host also stops announcing and accepting the addresses of groups, and
// loses the rules, sysctls and conntrack entries for source NAT and port lists.
func ReleaseAll(ctx context.Context, cfg configs.Config) error { return release(ctx, cfg, true) }

func release(ctx context.Context, cfg configs.Config, all bool) error {
	releaseVIPs := vip.Release
	if cfg.VIP.Attach.On() && !all {
		releaseVIPs = vip.ReleaseBehindFence
	}
	ended := cluster.FindEndedRun(cfg.DataDir)
	released := releaseVIPs(cfg.DataDir)
	if released == nil && !vip.PermitMayRun() {
		defer releaseLease(ctx, cfg, ended)()
	}
	released = errors.Join(released, unlessWitness(cfg.Role, anycast.Release(all)))
	if all { // a director in reserve still gets connections from the others
		released = errors.Join(released, unlessWitness(cfg.Role, resetguard.Remove()), unlessWitness(cfg.Role, natrules.Remove(cfg.DataDir)))
	}
	var guard fence.SyncGuard
	defer guard.Close()
	return errors.Join(released, unlessWitness(cfg.Role, guard.Remove()), unlessWitness(cfg.Role, stopMaster(ctx)), vip.EndRelay(ctx))
}

// withdrawTimeout limits the waits of withdraw.
const withdrawTimeout = 10 * time.Second

// withdraw takes a removed director out of the network. Nobody would keep its table current, so it must not stay in reserve.
func withdraw(ctx context.Context, cfg configs.Config, opts Options) {
	if cfg.Role != configs.Director || opts.Kernel != nil || opts.Dev {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer cancel()
	if err := ReleaseAll(ctx, cfg); err != nil {
		opts.Logger.Error("this host may still announce or block addresses of the cluster; run: ipvs-ha release --all", "error", err)
	}
}

// leaveReserve takes a director that has turned out to be a copy out of the groups. It is less than withdraw: the original
// may run on this host, and has the same lease.
func (b *balancer) leaveReserve(log *slog.Logger) {
	if b.announcer == nil || len(b.announcer.Status().On) == 0 {
		return
	}
	if err := errors.Join(anycast.Release(true), resetguard.Remove()); err != nil {
		log.Error("this host may still announce addresses of groups; run: ipvs-ha release --all", "error", err)
	}
}

// leaseTimeout limits releaseLease, which a hung disk or a lost member must not hold up.
const leaseTimeout = 500 * time.Millisecond

// releaseLease begins to tell the other members that this host has stopped serving, and returns a function that
// waits for that. A failure only delays the successor until the lease ends.
func releaseLease(ctx context.Context, cfg configs.Config, ended cluster.EndedRun) (wait func()) {
	ctx, cancel := context.WithTimeout(ctx, leaseTimeout)
	go func() {
		defer cancel()
		settings := clusterConfig(cfg, slog.New(slog.DiscardHandler), fsm.New(nil))
		var err error
		if settings.Secret, err = readSecret(cfg); err == nil {
			err = ended.Release(ctx, settings)
		}
		if err != nil {
			slog.Debug("the other members wait until the lease ends", "error", err)
		}
	}()
	return func() { <-ctx.Done() }
}

// unlessWitness returns err, but nil for a permission error on a witness. A witness runs without privileges, so it
// cannot have started a daemon.
func unlessWitness(role configs.Role, err error) error {
	if role == configs.Witness && errors.Is(err, os.ErrPermission) {
		return nil
	}
	return err
}

func stopMaster(ctx context.Context) error {
	if host.Unprivileged() { // no agent can have started one
		return nil
	}
	client, err := kernel.Dial()
	if errors.Is(err, kernel.ErrNoModule) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("release the master sync daemon: %w", err)
	}
	return errors.Join(stopPrivate(ctx, client), stopFlushed(ctx, client), client.Close())
}

// stopPrivate stops the private daemon, which would keep another program from starting a backup daemon.
func stopPrivate(ctx context.Context, client *kernel.Client) error {
	daemons, _ := client.Daemons(ctx) // stopFlushed reports the error
	if !slices.ContainsFunc(daemons, syncd.IsPrivate) {
		return nil
	}
	return client.StopDaemon(ctx, ipvs.Backup)
}

// stopFlushed stops the master daemon after it has sent its buffered messages.
func stopFlushed(ctx context.Context, client *kernel.Client) error {
	daemons, err := client.Daemons(ctx)
	if err != nil || !slices.ContainsFunc(daemons, func(d ipvs.Daemon) bool { return d.State == ipvs.Master }) {
		return err
	}
	notify.Sleep(ctx, syncd.FlushTime)
	err = client.StopDaemon(context.WithoutCancel(ctx), ipvs.Master)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return err
}
