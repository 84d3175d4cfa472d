package agent

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
	"github.com/ipvs-ha/ipvs-ha/reconcile"
)

// openKernel opens this host's IPVS, and returns it with a function that closes it. If the kernel has no ip_vs,
// openKernel succeeds and every later operation fails: the module may be loaded later, and a director without it
// still votes. With opts.Dev, openKernel returns an in-memory kernel instead.
func (d *director) openKernel(ctx context.Context, opts Options) (reconcile.Kernel, func() error, error) {
	if opts.Kernel != nil {
		return opts.Kernel, func() error { return nil }, nil
	}
	client, err := kernel.Dial(kernel.Later())
	if err != nil {
		return nil, nil, fmt.Errorf("open the kernel's IPVS: %w", err)
	}
	if !opts.Dev {
		return client, client.Close, nil
	}
	_, err = client.Info(ctx)
	if err == nil {
		d.replica.log.Warn("the table is written to this host's kernel, and stays there when the agent stops")
		return client, client.Close, nil
	}
	if !errors.Is(err, kernel.ErrNoModule) && !errors.Is(err, os.ErrPermission) {
		return nil, nil, errors.Join(err, client.Close())
	}
	d.inMemory = true
	d.replica.log.Warn("ip_vs is not available: the table is kept in memory and no traffic is balanced", "reason", err)
	return memkernel.New(), client.Close, nil
}

// sysctls returns access to the sysctls of the kernel that openKernel has opened, or nil if
// the agent must not change them.
func (d *director) sysctls(opts Options) reconcile.Sysctls {
	if !d.cfg.Reconcile.Sysctls || !d.onHost(opts) {
		return nil
	}
	return reconcile.HostSysctls{}
}

// onHost reports whether openKernel has opened this host's kernel.
func (d *director) onHost(opts Options) bool { return opts.Kernel == nil && !d.inMemory }
