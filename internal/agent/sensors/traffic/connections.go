package traffic

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/census"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// Connections reads the connections of t from this host's kernel.
func (m *Meter) Connections(ctx context.Context, t ipvs.Target) (api.Connections, error) {
	if !m.role.Get().Active {
		return api.Connections{}, peers.ErrNotActive
	}
	c, err := m.OwnConnections(ctx, t)
	sum := census.Plus(c.Ordinary, c.Spread)
	sum.Node = m.name
	return sum, err
}

// OwnConnections serves peers.OwnConnections.
func (m *Meter) OwnConnections(ctx context.Context, t ipvs.Target) (census.Counts, error) {
	if m.sampler.counter == nil {
		return census.Counts{}, errNoCounter
	}
	state := m.replica.State()
	counts := m.noCounts()
	for _, key := range state.Effective().Merged().Covered(t) {
		entries, err := m.destinations(ctx, state.Table().KernelKey(key))
		if err != nil {
			return census.Counts{}, err
		}
		counts.Add(state, key, connectionsOf(state.Table(), t, key, entries))
	}
	return counts, nil
}

// Census serves peers.Census. It reads a service once for all its targets, if they follow each other.
func (m *Meter) Census(ctx context.Context, targets []ipvs.Target) (list []census.Counts, err error) {
	if m.sampler.counter == nil {
		return nil, errNoCounter
	}
	if len(targets) > census.MaxBatch {
		return nil, fmt.Errorf("%d servers to count, the limit is %d", len(targets), census.MaxBatch)
	}
	state := m.replica.State()
	var entries []ipvs.DestinationEntry
	for i, t := range targets {
		if i == 0 || t.Service != targets[i-1].Service {
			if entries, err = m.destinations(ctx, state.Table().KernelKey(t.Service)); err != nil {
				return nil, err
			}
		}
		counts := m.noCounts()
		counts.Add(state, t.Service, connectionsOf(state.Table(), t, t.Service, entries))
		counts.Established, counts.Expected = streamsOf(state.Table(), t, entries)
		list = append(list, counts)
	}
	return list, nil
}

var errNoCounter = errors.New("this node has no kernel that counts connections")

func (m *Meter) noCounts() census.Counts {
	return census.Counts{Groups: map[slot.ID]api.Connections{}, Owns: role.Owned(m.role, boottime.Now()).Groups()}
}

// destinations reads a service from the kernel. One that the kernel has refused has no destinations.
func (m *Meter) destinations(ctx context.Context, key ipvs.ServiceKey) ([]ipvs.DestinationEntry, error) {
	entries, err := m.sampler.counter.Destinations(ctx, key)
	if errors.Is(err, os.ErrNotExist) && !errors.Is(err, kernel.ErrNoModule) {
		return nil, nil
	}
	return entries, err
}

// connectionsOf counts those destinations of a service that t covers.
func connectionsOf(table ipvs.Table, t ipvs.Target, key ipvs.ServiceKey, entries []ipvs.DestinationEntry) (c api.Connections) {
	for i := range entries {
		if e := &entries[i]; t.Covers(key, e.Addr) {
			c.Open += openConnections(key, e.ActiveConnections, e.InactiveConnections)
			c.PersistentClients += uint64(stayingClients(table, key, e.PersistentConnections))
			if e.Weight > 0 {
				c.Receiving++
			}
		}
	}
	return c
}

// streamsOf reports whether a destination that t covers has an established connection, and whether it may get one at any moment.
func streamsOf(table ipvs.Table, t ipvs.Target, entries []ipvs.DestinationEntry) (established, expected bool) {
	for i := range entries {
		if e := &entries[i]; t.Covers(t.Service, e.Addr) {
			hasClosed := openConnections(t.Service, 0, e.InactiveConnections) < uint64(e.InactiveConnections)
			receives := e.Weight > 0 || stayingClients(table, t.Service, e.PersistentConnections) > 0
			established = established || e.ActiveConnections > 0
			expected = expected || hasClosed && receives
		}
	}
	return established, expected
}

// stayingClients returns the number of clients that a destination keeps at weight 0. Where clients move, the kernel
// still counts the templates that they have abandoned.
func stayingClients(table ipvs.Table, key ipvs.ServiceKey, templates uint32) uint32 {
	if !table.PersistentClients().StayIn(table.Service(key)) {
		return 0
	}
	return templates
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
