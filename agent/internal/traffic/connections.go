package traffic

import (
	"context"
	"errors"
	"os"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/peers"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/role"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/servers"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// Connections reads the connections of t from this host's kernel.
func (m *Meter) Connections(ctx context.Context, t ipvs.Target) (api.Connections, error) {
	if !m.role.Get().Active {
		return api.Connections{}, peers.ErrNotActive
	}
	c, err := m.OwnConnections(ctx, t)
	return api.Connections{Node: m.name, Open: c.Ordinary.Open + c.Spread.Open, Receiving: c.Ordinary.Receiving + c.Spread.Receiving}, err
}

// OwnConnections serves peers.OwnConnections.
func (m *Meter) OwnConnections(ctx context.Context, t ipvs.Target) (counts servers.Counts, err error) {
	if m.sampler.counter == nil {
		return counts, errors.New("this node has no kernel that counts connections")
	}
	state := m.replica.State()
	table := state.Table()
	counts.Groups, counts.Owns = map[slot.ID]api.Connections{}, role.Owned(m.role, boottime.Now()).Groups()
	for _, key := range table.Covered(t) {
		id := state.Slots().Home(key.Addr)
		c := &counts.Ordinary
		if id != slot.Default {
			c = new(counts.Groups[id])
		} else if table.Spread(key) {
			c = &counts.Spread
		}
		entries, err := m.sampler.counter.Destinations(ctx, table.KernelKey(key))
		if errors.Is(err, os.ErrNotExist) && !errors.Is(err, kernel.ErrNoModule) { // the kernel has refused the service
			continue
		}
		if err != nil {
			return servers.Counts{}, err
		}
		for _, e := range entries {
			if t.Covers(key, e.Addr) {
				c.Open += openConnections(key, e.ActiveConnections, e.InactiveConnections)
				if e.Weight > 0 {
					c.Receiving++
				}
			}
		}
		if id != slot.Default {
			counts.Groups[id] = *c
		}
	}
	return counts, nil
}

// openConnections returns the number of connections that a client may still use. Inactive TCP and SCTP connections
// are closed, and only wait for late packets. UDP has only inactive ones. Firewall-mark services and tcp+udp lists
// may have both, so all of theirs count.
func openConnections(key ipvs.ServiceKey, active, inactive uint32) uint64 {
	open := uint64(active)
	if key.Protocol != ipvs.TCP && key.Protocol != ipvs.SCTP {
		open += uint64(inactive)
	}
	return open
}
