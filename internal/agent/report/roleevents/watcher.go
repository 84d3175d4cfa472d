// Package roleevents explains why this node got or lost a lease, and how long each step took. It turns that, and what
// other programs do to the VIPs, into events. It only observes: nothing waits for it.
package roleevents

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/ingress"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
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

	tenures chan slotTenure // from the cluster
	// tenure is the newest tenure of each slot; nil = none. Only Run writes it. It is not part of the role, because a witness
	// has tenures too, and because each tenure must become an event.
	tenure [slot.Count]atomic.Pointer[cluster.Tenure]
	// gotVIPs is the last time since boot at which this host went from no VIP of a slot to some. Only Run writes it.
	gotVIPs [slot.Count]atomic.Int64
}

type slotTenure struct {
	id slot.ID
	cluster.Tenure
}

// OfDirector returns the Watcher of a director.
func OfDirector(e *events.Log, r role.Reader, path ingress.Path) *Watcher {
	return &Watcher{events: e, role: r, path: path, tenures: make(chan slotTenure, 8*slot.Count)}
}

// OfWitness returns the Watcher of a witness, which may lead but has neither a role nor VIPs.
func OfWitness(e *events.Log) *Watcher {
	w := OfDirector(e, &role.Current{}, ingress.None{})
	w.witness = true
	return w
}

// Serving reports how long this node has served a slot without a break, and why. It is zero if that is not known.
func (w *Watcher) Serving(id slot.ID) api.Serving {
	t := w.tenure[id].Load()
	if t == nil || t.Ended != 0 {
		return api.Serving{}
	}

	now := boottime.Now()
	began := max(t.Leased, time.Duration(w.gotVIPs[id].Load()))
	return api.Serving{
		Seconds: int64((now - began) / time.Second),
		Cause:   riseCause(*t), CauseSeconds: int64((now - t.Leased) / time.Second), First: isFirst(*t),
	}
}

// Record receives the cluster's report of how this node got the lease of a slot, and how that ended. It does not block.
func (w *Watcher) Record(id slot.ID, t cluster.Tenure) {
	select {
	case w.tenures <- slotTenure{id, t}:
	default: // Run is blocked; the next tenure replaces this one
	}
}

// Run adds events until ended is closed, which is after the handover of a node that is shutting down.
func (w *Watcher) Run(ctx context.Context, ended <-chan struct{}) error {
	w.events.Add(api.Event{Kind: events.Started, Cause: w.events.StartCause()})
	var (
		roles [slot.Count]roleWatch
		held  slot.Set
		vips  vipWatch
	)
	for id := range roles {
		roles[id] = roleWatch{id: slot.ID(id), witness: w.witness, keeps: w.path.TakesVIPs()}
	}
	out := batch{add: w.events.Add}
	tell := func(t slotTenure) {
		w.tenure[t.id].Store(&t.Tenure)
		out.take(roles[t.id].tell(t.Tenure, boottime.Now()))
	}
	stopping := ctx.Done()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		decided, r := w.role.Changed(), w.role.Get()
		changed, s := w.path.Changed(), w.path.Status()
		now, wait := boottime.Now(), time.Hour
		for id := range slot.ID(slot.Count) {
			if !r.Slots.InUse().Has(id) && roles[id].group == "" {
				continue
			}
			own := s.Slot(id)
			if !held.Has(id) && own.HeldCount > 0 {
				w.gotVIPs[id].Store(int64(now))
			}
			held = held.With(id, own.HeldCount > 0)
			out.take(roles[id].look(observation{now: now, role: r, owner: own.Owner, held: own.HeldCount}))
			wait = min(wait, roles[id].wait(now))
		}
		out.take(vips.look(now, s))
		timer.Reset(min(wait, vips.wait(now), out.release()))
		select {
		case t := <-w.tenures:
			tell(t)
		case <-stopping:
			stopping = nil
			w.events.Add(api.Event{Kind: events.Stopping, Cause: stopCause(ctx)})
		case <-ended:
			if stopping != nil { // the cluster node has failed
				w.events.Add(api.Event{Kind: events.Stopping, Cause: stopCause(ctx)})
			}
			for len(w.tenures) > 0 {
				tell(<-w.tenures)
			}
			for id := range roles {
				out.take(roles[id].finish())
			}
			out.flush()
			return nil
		case <-changed:
		case <-decided:
		case <-timer.C:
		}
	}
}
