package ingress

import (
	"context"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/peers"
	"github.com/ipvs-ha/ipvs-ha/vip"
)

// Relay makes this host, which owns the VIPs, relay new connections to the node with the id next,
// which is about to get the lease. After this host has left the VIPs, it relays all packets to them
// for a while. Nothing is relayed unless the next node confirms that it admits relayed packets. An
// older release, or a node that is not prepared, refuses. Relay reports whether it succeeded.
func (l *Layer2) Relay(ctx context.Context, next string) bool {
	if !l.fenced() {
		return false
	}
	err := l.relayTo(ctx, next)
	if err != nil {
		l.log.Debug("packets to the VIPs are lost for a few milliseconds, because this host does not relay them", "error", err)
	}
	return err == nil
}

func (l *Layer2) relayTo(ctx context.Context, next string) error {
	to, err := peers.Call[[]vip.Uplink](ctx, l.node, next, peers.Receive, l.keeper.Uplinks())
	if err != nil {
		return err
	}
	return l.keeper.Relay(ctx, to)
}

// Receive implements Path.
func (l *Layer2) Receive(ctx context.Context, request []byte) ([]byte, error) {
	return peers.Answer(ctx, peers.Receive, request, l.keeper.Receive)
}
