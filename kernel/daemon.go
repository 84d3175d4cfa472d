package kernel

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Daemons returns the running sync daemons, the master first. Parameters that were left to
// the kernel have the kernel's values. A listed daemon may not work: after its interface was
// removed, even if the interface is back, it neither sends nor receives.
func (c *Client) Daemons(ctx context.Context) ([]ipvs.Daemon, error) {
	daemons, err := read(ctx, c.link, Request{Op: OpDaemons}, decodeDaemon)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(daemons, func(a, b ipvs.Daemon) int { return cmp.Compare(a.State, b.State) })
	return daemons, nil
}

// StartDaemon starts a sync daemon. The kernel chooses the parameters that are zero in d, see
// ipvs.Daemon. The error matches os.ErrExist if a daemon with that role is running, whatever its
// parameters, syscall.ENODEV if the interface does not exist, and syscall.ENETUNREACH or
// EADDRNOTAVAIL if the interface of a master is down or not ready.
func (c *Client) StartDaemon(ctx context.Context, d ipvs.Daemon) error {
	err := c.do(ctx, Request{Op: OpStartDaemon, Daemon: d})
	return err
}

// stopTimeout is how long StopDaemon waits for a reply. The kernel sends the reply before
// the request returns, or never.
const stopTimeout = time.Second

// StopDaemon stops the sync daemon with the given role. The error matches os.ErrNotExist if
// none is running. A master loses its buffered messages, up to 2 s of changes.
func (c *Client) StopDaemon(ctx context.Context, role ipvs.DaemonState) error {
	r := Request{Op: OpStopDaemon, Daemon: ipvs.Daemon{State: role}}
	err := c.doWithin(ctx, r, min(stopTimeout, c.link.timeout))
	if !errors.Is(err, ErrUnanswered) || ctx.Err() != nil {
		return err
	}
	// If a daemon is stopped before it has begun to run, the kernel's internal result is
	// EINTR, for which generic netlink sends no reply. The daemon is gone nevertheless.
	daemons, listErr := c.Daemons(ctx)
	if listErr != nil {
		return errors.Join(err, listErr)
	}
	if slices.ContainsFunc(daemons, func(d ipvs.Daemon) bool { return d.State == role }) {
		return err
	}
	return nil
}
