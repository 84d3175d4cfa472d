package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/vip"
)

// relay makes this host, which owns the VIPs, relay new connections to the node with the id next,
// which is about to get the lease. After this host has left the VIPs, it relays all packets to them
// for a while. Nothing is relayed unless the next node confirms that it admits relayed packets. An
// older release, or a node that is not prepared, refuses. relay reports whether it succeeded.
func (d *director) relay(ctx context.Context, next string) bool {
	err := d.relayTo(ctx, next)
	if err != nil {
		d.replica.log.Debug("packets to the VIPs are lost for a few milliseconds, because this host does not relay them", "error", err)
	}
	return err == nil
}

func (d *director) relayTo(ctx context.Context, next string) error {
	uplinks, err := json.Marshal(d.keeper.Uplinks())
	if err != nil {
		return err
	}
	answer, err := d.replica.node.Call(ctx, next, methodReceive, uplinks)
	if err != nil {
		return err
	}
	var to []vip.Uplink
	if err := json.Unmarshal(answer, &to); err != nil {
		return fmt.Errorf("answer to %s: %w", methodReceive, err)
	}
	return d.keeper.Relay(ctx, to)
}

// receiveRelayed makes this host admit the packets that the owner of the VIPs relays to it.
func (d *director) receiveRelayed(ctx context.Context, body []byte) ([]byte, error) {
	var from []vip.Uplink
	if err := json.Unmarshal(body, &from); err != nil {
		return nil, fmt.Errorf("request %s: %w", methodReceive, err)
	}
	if d.keeper == nil {
		return nil, errors.New("this director takes no VIPs")
	}
	if !d.role.get().prepared {
		return nil, errors.New("the sync daemons are not ready")
	}
	d.owner.receives.Store(true)
	d.keeper.Prepare(boottime.Now() + d.owner.length) // it may take most of a lease before this node gets its own
	own, err := d.keeper.Receive(ctx, from)
	if err != nil {
		return nil, err
	}
	if !d.owner.receives.Load() {
		if d.owner.lease() == 0 {
			d.keeper.Prepare(0)
		}
		return nil, errors.New("this node already has the lease, or no longer leads")
	}
	return json.Marshal(own)
}
