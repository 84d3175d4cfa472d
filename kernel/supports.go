package kernel

import (
	"context"
	"errors"
	"net/netip"
	"syscall"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// trialKey has an address of the discard prefix (RFC 6666), which no real service has.
var trialKey = ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("[100::]:9"))

// Supports reports whether the kernel has a scheduler and a persistence engine. Either may be empty. The kernel loads
// their modules if it can, and its table does not change. An error means that the answer is unknown, as on a kernel whose
// IPVS lacks IPv6.
func (c *Client) Supports(ctx context.Context, scheduler, engine string) (bool, error) {
	if scheduler == "" {
		scheduler = "none"
	}

	// IPVS has no such question, but ip_vs_add_service looks for the modules before it refuses the prefix length.
	err := c.AddService(ctx, ipvs.Service{
		Key: trialKey, Scheduler: scheduler, Persistence: ipvs.Persistence{Timeout: 1, Prefix: 129, Engine: engine},
	})
	switch {
	case errors.Is(err, syscall.EINVAL):
		return true, nil
	case errors.Is(err, ErrNoScheduler):
		return false, nil
	case err == nil:
		return true, c.DeleteService(ctx, trialKey)
	}
	return false, err
}
