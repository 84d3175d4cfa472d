package ingress

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
)

// Network is what a Layer2 can find out about other programs and hosts that have its VIPs.
type Network struct {
	keeper     *vip.Keeper
	interfaces []string
}

// NetworkOf returns the Network of p, or nil if p does not use this host's interfaces.
func NetworkOf(p Path) *Network {
	if l, ok := p.(*Layer2); ok {
		if keeper, onHost := l.keeper.(*vip.Keeper); onHost {
			return &Network{keeper, append(slices.Collect(maps.Values(l.cfg.Networks)), l.cfg.Interface)}
		}
	}
	return nil
}

// Recorded is vip.Keeper.Recorded.
func (n *Network) Recorded() []netip.Addr { return n.keeper.Recorded() }

// Occupied returns the addresses that other programs have on the VIP interfaces.
func (n *Network) Occupied() (map[netip.Addr]bool, error) { return n.keeper.Occupied(n.interfaces) }

// Answering is vip.Keeper.Answering.
func (n *Network) Answering(ctx context.Context, all []vip.Address) (map[netip.Addr]net.HardwareAddr, error) {
	return n.keeper.Answering(ctx, all)
}

// Contested is vip.Keeper.Contested, or vip.Contested if n is nil.
func (n *Network) Contested(ctx context.Context, all []vip.Address, isVIP func(netip.Addr) bool) (map[netip.Addr]net.HardwareAddr, error) {
	if n == nil {
		return vip.Contested(ctx, all, isVIP)
	}
	return n.keeper.Contested(ctx, all, isVIP)
}
