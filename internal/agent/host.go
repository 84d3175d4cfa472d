package agent

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/natrules"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/arplimit"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// A hostKernel is the IPVS that a director programs.
type hostKernel struct {
	ipvs     reconcile.Kernel
	client   *kernel.Client // the same kernel; nil = it is a fake
	inMemory bool           // the kernel is an in-memory fake, for --dev without ip_vs
	close    func() error
}

// openKernel opens this host's IPVS, and returns it with a function that closes it. If the kernel has no ip_vs,
// openKernel succeeds and every later operation fails: the module may be loaded later, and a director without it
// still votes. With opts.Dev, openKernel returns an in-memory kernel instead.
func openKernel(ctx context.Context, opts Options) (hostKernel, error) {
	if opts.Kernel != nil {
		return hostKernel{ipvs: opts.Kernel, close: func() error { return nil }}, nil
	}
	client, err := kernel.Dial(kernel.Later())
	if err != nil {
		return hostKernel{}, fmt.Errorf("open the kernel's IPVS: %w", err)
	}
	own := hostKernel{ipvs: client, client: client, close: client.Close}
	if !opts.Dev {
		return own, nil
	}
	_, err = client.Info(ctx)
	if err == nil {
		opts.Logger.Warn("the table is written to this host's kernel, and stays there when the agent stops")
		return own, nil
	}
	if !errors.Is(err, kernel.ErrNoModule) && !errors.Is(err, os.ErrPermission) {
		return hostKernel{}, errors.Join(err, client.Close())
	}
	opts.Logger.Info("practice agent: it keeps its table in memory, and serves no traffic")
	opts.Logger.Debug("the kernel's IPVS is not available", "reason", err)
	return hostKernel{ipvs: memkernel.New(), inMemory: true, close: client.Close}, nil
}

// sysctls returns access to the sysctls of the kernel that openKernel has opened, or nil if
// the agent must not change them.
func (k hostKernel) sysctls(cfg configs.Config) reconcile.Sysctls {
	if !cfg.Reconcile.Sysctls || !k.onHost() {
		return nil
	}
	return reconcile.HostSysctls{}
}

// rules returns the keeper of this host's rules for source NAT and port lists, or nil if the kernel is a fake.
func (k hostKernel) rules(c natrules.Config) reconcile.Rules {
	if !k.onHost() {
		return nil
	}
	return natrules.New(c)
}

// onHost reports whether openKernel has opened this host's kernel.
func (k hostKernel) onHost() bool { return k.client != nil }

// openPath chooses how traffic finds this host. The node takes no VIPs if the configuration has no
// interface for VIPs, or if the agent does not use this host's kernel.
func openPath(cfg configs.Config, opts Options, k hostKernel, node peers.Node, prompter *vip.Prompter, arp *arplimit.Budget) (ingress.Path, error) {
	if opts.VIPs != nil {
		return ingress.NewLayer2(cfg.VIP, withSlots(opts.VIPs), node, opts.Logger), nil
	}
	if cfg.VIP.Interface == "" || !k.onHost() {
		return ingress.None{Unconfigured: cfg.VIP.Interface == "" && !k.inMemory, Trial: opts.Dev || !k.onHost()}, nil
	}
	keeper, err := vip.New(vip.Config{
		Fence:   cfg.VIP.Fence.On(),
		Kind:    vip.FenceKind(cfg.VIP.Fence),
		Allow:   cfg.VIP.Allow,
		DataDir: cfg.DataDir,
		Logger:  opts.Logger.With("part", "vip"),

		Prompter: prompter,
		ARP:      arp,
	})
	if err != nil {
		return nil, fmt.Errorf("own VIPs: %w", err)
	}
	return ingress.NewLayer2(cfg.VIP, keeper, node, opts.Logger), nil
}
