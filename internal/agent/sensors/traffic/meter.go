// Package traffic tells how much traffic the services and their real servers have.
//
// It has no goroutine. A request reads the kernel's table only if the table is small, and at most once a second.
// Otherwise it gets the counters from the converge loop's last scan.
package traffic

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/servers"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Counter is the part of a kernel that counts the connections of destinations.
type Counter interface {
	Destinations(ctx context.Context, key ipvs.ServiceKey) ([]ipvs.DestinationEntry, error)
}

// Config holds what a Meter needs.
type Config struct {
	Name    string // of this node
	Node    peers.Node
	Replica *replica.Replica
	Role    role.Reader
	Kernel  reconcile.Kernel
	Counter Counter // the same kernel; nil = it cannot count
	Loop    *reconcile.Loop
	Checker *servers.Checker
}

// A Meter reports the traffic through this director's kernel.
type Meter struct {
	name    string
	node    peers.Node
	replica *replica.Replica
	role    role.Reader
	loop    *reconcile.Loop
	checker *servers.Checker
	sampler *sampler
}

// all returns the counters of all services in this kernel, and the time at which they were read.
func (m *Meter) all(ctx context.Context, t ipvs.Table) (ipvs.Traffic, time.Time) {
	scan := m.loop.Status()
	return m.sampler.all(ctx, t.Len()+t.Destinations()+len(scan.Foreign), scan)
}

// New returns a Meter.
func New(c Config) *Meter {
	return &Meter{
		name: c.Name, node: c.Node, replica: c.Replica, role: c.Role, loop: c.Loop, checker: c.Checker,
		sampler: &sampler{kernel: c.Kernel, counter: c.Counter, turn: make(chan struct{}, 1)},
	}
}
