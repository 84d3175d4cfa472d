// Package role holds the part that this director plays now. Package director decides it; all other parts get a
// Reader, and so need not know the director.
package role

import (
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// A Role is the part that a director plays in the cluster. It is immutable: the follow loop is the only goroutine
// that decides it, and publishes a new value after each change.
type Role struct {
	CaughtUp bool               // with the leader, since the agent started: the converge loop has a table
	Synced   bool               // this host's kernel knows the connections of the active director
	Warm     bool               // it knows those of the groups
	Active   bool               // this is the active director: it leads, and does the work that one director does for all
	Owns     slot.Set           // this host may own the VIPs of these slots, each while its lease is valid; Default only if Active
	Serves   bool               // routers prefer this host for a group of anycast addresses
	Prepared bool               // this node leads, and its sync daemons match the active role
	Term     uint64             // raft's
	Since    time.Duration      // since boot: when active or term last changed; 0 = before CaughtUp
	VIPs     *ingress.Placement // the table's VIPs on this host; nil before CaughtUp
	Slots    *slot.Map          // of the state that VIPs is from
}

// Ready reports whether only the lease and the VIPs are missing for this host to serve a slot.
func (r Role) Ready(id slot.ID) bool { return r.Owns.With(slot.Default, r.Prepared).Has(id) }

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
	// Lease returns the end of this node's lease for a slot, since boot; 0 = no lease.
	Lease(id slot.ID) time.Duration
}

// Owned returns the slots that this host may own, and has the lease of, at the time now.
func Owned(r Reader, now time.Duration) (owned slot.Set) {
	for id := range r.Get().Owns.All() {
		owned = owned.With(id, r.Lease(id) > now)
	}
	return owned
}

// Current holds the newest role. The zero value holds the zero role. Any goroutine may read it.
type Current struct {
	value   atomic.Pointer[Role]
	changed notify.Change // Get returns a different value

	// until is the end of this node's lease for each slot, since boot; 0 = no lease. It is not part of the
	// role, because a new expiry time must reach the keeper at once, even while the follow loop is busy.
	until [slot.Count]atomic.Int64
	// lapses has the last Lapse of each slot.
	lapses [slot.Count]atomic.Pointer[Lapse]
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
func (c *Current) Lease(id slot.ID) time.Duration { return time.Duration(c.until[id].Load()) }

// SetLease publishes the end of the lease, and returns the previous one. Only the cluster's Owner calls it.
func (c *Current) SetLease(id slot.ID, until time.Duration) (before time.Duration) {
	before = time.Duration(c.until[id].Swap(int64(until)))
	if now := boottime.Now(); before != 0 && before < now && now < until {
		c.lapses[id].Store(&Lapse{before, now})
	}
	return before
}

// A Lapse is the time, since boot, between the end of a lease and its late renewal. A director that serves alone and
// stalls stays the owner, although its fence shuts.
type Lapse struct{ From, To time.Duration }

// Lapse returns the last one of a slot, or nil.
func (c *Current) Lapse(id slot.ID) *Lapse { return c.lapses[id].Load() }
