// Package role holds the part that this director plays now. Package director decides it; all other parts get a
// Reader, and so need not know the director.
package role

import (
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// A Role is the part that a director plays in the cluster. It is immutable: the follow loop is the only goroutine
// that decides it, and publishes a new value after each change.
type Role struct {
	CaughtUp bool               // with the leader, since the agent started: the converge loop has a table
	Synced   bool               // this host's kernel knows the connections
	Active   bool               // this host may own the VIPs while its lease is valid
	Serves   bool               // routers prefer this host for a group of anycast addresses
	Prepared bool               // this node leads, and its sync daemons match the active role
	Term     uint64             // raft's
	Since    time.Duration      // since boot: when active or term last changed; 0 = before CaughtUp
	VIPs     *ingress.Placement // the table's VIPs on this host; nil before CaughtUp
}

// In returns r with the given values of active and term.
func (r Role) In(active bool, term uint64, now time.Duration) Role {
	if r.Since == 0 || r.Active != active || r.Term != term {
		r.Active, r.Term, r.Since = active, term, now
	}
	return r
}

// A Reader gives the role to the parts that do not decide it.
type Reader interface {
	// Get returns the newest role.
	Get() Role
	// Changed returns a channel that is closed when the role changes. To miss no change, call it before Get.
	Changed() <-chan struct{}
	// Lease returns the end of this node's lease, since boot; 0 = no lease.
	Lease() time.Duration
}

// Current holds the newest role. The zero value holds the zero role. Any goroutine may read it.
type Current struct {
	value   atomic.Pointer[Role]
	changed notify.Change // Get returns a different value

	// until is the end of this node's lease, since boot; 0 = no lease. It is not part of the
	// role, because a new expiry time must reach the keeper at once, even while the follow loop is busy.
	until atomic.Int64
}

// Get implements Reader.
func (c *Current) Get() Role {
	if r := c.value.Load(); r != nil {
		return *r
	}
	return Role{}
}

// Set publishes r. Only the follow loop calls it.
func (c *Current) Set(r Role) {
	if r != c.Get() {
		c.value.Store(&r)
		c.changed.Tell()
	}
}

// Changed implements Reader.
func (c *Current) Changed() <-chan struct{} { return c.changed.Next() }

// Lease implements Reader.
func (c *Current) Lease() time.Duration { return time.Duration(c.until.Load()) }

// SetLease publishes the end of the lease, and returns the previous one. Only the cluster's Owner calls it.
func (c *Current) SetLease(until time.Duration) (before time.Duration) {
	return time.Duration(c.until.Swap(int64(until)))
}
