package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/anycast"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/strays"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/vip"
	"github.com/ipvs-ha/ipvs-ha/vip/fence"
)

// Release removes the parts of the active role from this host, without an agent: first the VIPs, then the fence,
// and after syncd.FlushTime the master sync daemon, which has sent its buffered messages by then. The relay of
// packets to the next owner is removed when it expires. The guard of the backup sync daemon is also removed,
// because nothing would tell it about new members. The table stays. An agent running with the same configuration
// would restore all of them. Release succeeds if there is nothing to remove.
//
// The host stops serving groups, but stays in reserve for them.
func Release(ctx context.Context, cfg configs.Config) error { return release(ctx, cfg, false) }

// ReleaseAll is like Release, but the host also stops announcing and accepting the addresses of groups.
func ReleaseAll(ctx context.Context, cfg configs.Config) error { return release(ctx, cfg, true) }

func release(ctx context.Context, cfg configs.Config, all bool) error {
	released := errors.Join(vip.Release(cfg.DataDir), unlessWitness(cfg.Role, anycast.Release(all)))
	if all { // a director in reserve still gets connections from the others
		released = errors.Join(released, unlessWitness(cfg.Role, strays.Remove()))
	}
	var guard fence.SyncGuard
	defer guard.Close()
	return errors.Join(released, unlessWitness(cfg.Role, guard.Remove()), unlessWitness(cfg.Role, stopMaster(ctx)), vip.EndRelay(ctx))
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
	client, err := kernel.Dial()
	if errors.Is(err, kernel.ErrNoModule) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("release the master sync daemon: %w", err)
	}
	return errors.Join(stopFlushed(ctx, client), client.Close())
}

// stopFlushed stops the master daemon after it has sent its buffered messages.
func stopFlushed(ctx context.Context, client *kernel.Client) error {
	daemons, err := client.Daemons(ctx)
	if err != nil || !slices.ContainsFunc(daemons, func(d ipvs.Daemon) bool { return d.State == ipvs.Master }) {
		return err
	}
	flushed := time.NewTimer(syncd.FlushTime)
	defer flushed.Stop()
	select {
	case <-flushed.C:
	case <-ctx.Done():
	}
	err = client.StopDaemon(context.WithoutCancel(ctx), ipvs.Master)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return err
}
