// Package roleevents explains why this node got or lost the lease, and how long each step took. It turns that, and what
// other programs do to the VIPs, into events. It only observes: nothing waits for it.
package roleevents

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/events"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/ingress"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/role"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
)

const (
	// changeLimit is the time after which an event reports an incomplete role change.
	changeLimit = 10 * time.Second
	// repeatLimit is the shortest time between two events of a kind that other hosts or programs can
	// cause at any rate.
	repeatLimit = time.Minute
)

// A Watcher adds an event for each change in this node's role and VIPs.
type Watcher struct {
	events  *events.Log
	witness bool
	path    ingress.Path
	role    role.Reader

	tenures chan cluster.Tenure // from the cluster
	// tenure is the newest tenure; nil = none. Only Run writes it. It is not part of the role, because a witness
	// has tenures too, and because each tenure must become an event.
	tenure atomic.Pointer[cluster.Tenure]
	// gotVIPs is the last time since boot at which this host went from no VIP to some. Only Run writes it.
	gotVIPs atomic.Int64
}

// OfDirector returns the Watcher of a director.
func OfDirector(e *events.Log, r role.Reader, path ingress.Path) *Watcher {
	return &Watcher{events: e, role: r, path: path, tenures: make(chan cluster.Tenure, 64)}
}

// OfWitness returns the Watcher of a witness, which may lead but has neither a role nor VIPs.
func OfWitness(e *events.Log) *Watcher {
	w := OfDirector(e, &role.Current{}, ingress.None{})
	w.witness = true
	return w
}

// Serving reports how long this node has served without a break, and why. Both are zero if that is not known.
func (w *Watcher) Serving() (lasted time.Duration, cause string) {
	if t := w.tenure.Load(); t != nil && t.Ended == 0 {
		return boottime.Now() - max(t.Leased, time.Duration(w.gotVIPs.Load())), servingCause(*t)
	}
	return 0, ""
}

// Predecessor returns the director that handed over to this serving node, or "".
func (w *Watcher) Predecessor() string {
	if t := w.tenure.Load(); t != nil && t.Ended == 0 && t.Rise == lease.Handover {
		return t.Former
	}
	return ""
}

// Record receives the cluster's report of how this node became the leader, and how its leadership ended. It does
// not block.
func (w *Watcher) Record(id slot.ID, t cluster.Tenure) {
	if id != slot.Default {
		return
	}
	select {
	case w.tenures <- t:
	default: // Run is blocked; the next tenure replaces this one
	}
}

// Run adds events until ended is closed, which is after the handover of a node that is shutting down.
func (w *Watcher) Run(ctx context.Context, ended <-chan struct{}) error {
	w.events.Add(api.Event{Kind: events.Started, Cause: w.events.StartCause()})
	roles := roleWatch{witness: w.witness, keeps: w.path.TakesVIPs()}
	var vips vipWatch
	held := 0
	stopping := ctx.Done()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		decided, r := w.role.Changed(), w.role.Get()
		changed, s := w.path.Changed(), w.path.Status()
		now := boottime.Now()
		if held == 0 && s.HeldCount > 0 {
			w.gotVIPs.Store(int64(now))
		}
		held = s.HeldCount
		seen := observation{now: now, role: r, owner: s.Owner, held: s.HeldCount}
		for _, e := range slices.Concat(roles.look(seen), vips.look(now, s)) {
			w.events.Add(e)
		}
		timer.Reset(min(roles.wait(now), vips.wait(now)))
		select {
		case t := <-w.tenures:
			w.tenure.Store(&t)
			for _, e := range roles.tell(t, boottime.Now()) {
				w.events.Add(e)
			}
		case <-stopping:
			stopping = nil
			w.events.Add(api.Event{Kind: events.Stopping, Cause: stopCause(ctx)})
		case <-ended:
			if stopping != nil { // the cluster node has failed
				w.events.Add(api.Event{Kind: events.Stopping, Cause: stopCause(ctx)})
			}
			for len(w.tenures) > 0 {
				for _, e := range roles.tell(<-w.tenures, boottime.Now()) {
					w.events.Add(e)
				}
			}
			for _, e := range roles.finish(boottime.Now()) {
				w.events.Add(e)
			}
			return nil
		case <-changed:
		case <-decided:
		case <-timer.C:
		}
	}
}
