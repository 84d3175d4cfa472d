package portcheck

import (
	"context"
	"net/netip"
)

// Mismatch returns Result.Mismatch for the node with that cluster address, and tries no other port.
func (h *Host) Mismatch(ctx context.Context, node netip.AddrPort) string {
	return h.greet(ctx, node).Mismatch
}
