package syncd

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// privateGroup is the group of the private daemon. No master sends to it.
var privateGroup = netip.MustParseAddr("224.0.0.83")

// ErrBackupOnly says why a director that forwards packets runs no private daemon.
var ErrBackupOnly = errors.New("with net.ipv4.vs.backup_only=1, the backup daemon that this needs would stop all forwarding")

// Private is the state of the private daemon: a backup daemon that hears only its own host. Only a backup daemon can change
// entries of the connection table, and the active director must not take those of other hosts.
type Private struct {
	Daemon ipvs.Daemon // zero = it does not run
	Err    error
}

// WantPrivate says whether Reconcile runs the private daemon while the master would otherwise run alone.
func (s *Syncer) WantPrivate(wanted bool) { s.private = wanted }

// IsPrivate reports whether d is the private daemon.
func IsPrivate(d ipvs.Daemon) bool {
	return d.State == ipvs.Backup && d.Interface == Loopback && d.Group == privateGroup
}

func (s *Syncer) wantsPrivate(want []ipvs.Daemon) bool {
	return s.private && len(want) == 1 && want[0].State == ipvs.Master
}

// stopPrivate stops a private daemon that must not run. A kernel has only one backup daemon.
func (s *Syncer) stopPrivate(ctx context.Context, want []ipvs.Daemon, status *Status) error {
	if status.Private.Daemon == (ipvs.Daemon{}) || s.wantsPrivate(want) && !s.interfaces.BackupOnly() {
		return nil
	}
	if err := s.kernel.StopDaemon(ctx, ipvs.Backup); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("stop the backup daemon on %s: %w", Loopback, err)
	}
	status.Private = Private{}
	return nil
}

// startPrivate starts the private daemon if it is wanted, and the backup daemon of the previous role has stopped.
func (s *Syncer) startPrivate(ctx context.Context, want []ipvs.Daemon, status *Status) error {
	runs := status.Private.Daemon != (ipvs.Daemon{}) || has(status.Daemons, ipvs.Backup)
	if runs || !s.wantsPrivate(want) {
		return nil
	}
	if s.interfaces.BackupOnly() {
		return ErrBackupOnly
	}
	d := ipvs.Daemon{State: ipvs.Backup, Interface: Loopback, Group: privateGroup, Port: want[0].Port, SyncID: want[0].SyncID, MaxLen: conns.MaxMessage}
	if err := s.kernel.StartDaemon(ctx, d); err != nil {
		return fmt.Errorf("start a backup daemon on %s: %w", Loopback, err)
	}
	return s.list(ctx, status)
}
