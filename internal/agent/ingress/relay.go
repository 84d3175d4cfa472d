package ingress

import (
	"context"
	"net/netip"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// Relay makes this host, which owns the VIPs of a slot, relay new connections to the node with the id next,
// which is about to get the lease. After this host has left the VIPs, it relays all packets to them
// for a while. Nothing is relayed unless the next node confirms that it admits relayed packets.
// A node that is not prepared refuses. Relay reports whether it succeeded.
func (l *Layer2) Relay(ctx context.Context, id slot.ID, next string, sources []netip.Addr) bool {
	own := l.keeper.SlotUplinks(id) // the receiver tells the slot by their addresses
	if !l.fenced() || len(own) == 0 && id != slot.Default {
		return false
	}
	to, err := peers.Call[[]vip.Uplink](ctx, l.node, next, peers.Receive, own)
	if err == nil {
		err = l.keeper.RelayTranslated(ctx, id, to, sources)
	}
	if err != nil {
		l.log.Debug("packets to the VIPs are lost for a few milliseconds, because this host does not relay them", "error", err)
	}
	return err == nil
}

// RelayFlows implements Path.
func (l *Layer2) RelayFlows(ctx context.Context, id slot.ID) bool {
	err := l.keeper.RelayFlows(ctx, id)
	if err != nil {
		l.log.Debug("the newest UDP flows may lose an answer, because this host does not relay them", "error", err)
	}
	return err == nil
}

// Receive implements Path.
func (l *Layer2) Receive(ctx context.Context, id slot.ID, from []vip.Uplink) ([]vip.Uplink, error) {
	return l.keeper.ReceiveSlot(ctx, id, from)
}
