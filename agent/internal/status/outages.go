package status

import (
	"cmp"
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/events"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/quiet"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/track"
)

const (
	outageSettle   = time.Second      // of service before an outage has ended: a program in a crash loop has only one
	verdictDelay   = time.Second      // until a verdict has reached all directors
	isolationDelay = 10 * time.Second // the longest that a director takes to notice that it has lost its network
)

// GroupsInUse returns the groups whose VIPs need an owner.
func (r *Reporter) GroupsInUse() (names []string) {
	table := r.replica.State().Table()
	if len(table.VIPs()) > 0 {
		names = append(names, api.DefaultGroup)
	}
	for _, g := range table.Owned() {
		names = append(names, g.Name)
	}
	return names
}

// ReportOutages records when this director is the owner of a group, but its clients get nothing. The Collector finds the
// outages without an owner.
func (r *Reporter) ReportOutages(ctx context.Context, log *events.Log, to *events.Collector, tracker *track.Tracker) error {
	owned, position, looked := outageWatch{}, log.Former(), time.Now()
	var servers serverWatch
	for ctx.Err() == nil {
		added, changed, now := log.Added(), tracker.Changed(), time.Now()
		fresh, newest := log.Since(position)
		var poll <-chan time.Time
		if owned.follow(fresh); len(owned) > 0 {
			state := r.replica.State()
			bereft := servers.look(state.Table(), r.director.Sample(state, false).Effective, looked)
			to.RecordOutages(owned.look(r.losses(owned, tracker, looked, bereft), time.Now()))
			poll = time.After(quiet.UntilBeat(faultPoll))
		} else {
			servers.enough = now.Add(-verdictDelay) // a lack that a new owner inherits counts at once
		}
		position, looked = newest, now
		select {
		case <-ctx.Done():
		case <-added:
		case <-changed:
		case <-poll:
		}
	}
	return nil
}

// losses returns the groups whose clients would get nothing from this director. A new fault was not there at looked.
// Since bereft, unless that is zero, no service has had enough real servers.
func (r *Reporter) losses(owned outageWatch, tracker *track.Tracker, looked, bereft time.Time) map[string]events.Outage {
	var own api.NodeStatus
	state, replicated, found := r.node.State(), r.replica.State(), map[string]events.Outage{}
	r.director.Report(&own, state)
	own.Track = nil
	failing := !bereft.IsZero()
	for _, s := range tracker.States(r.cfg.Cluster.Address) {
		if t := (api.Tracked{Kind: s.Kind, Groups: s.Groups, Cause: s.Failing}); !s.Optional {
			if s.Failing != "" { // also while it has no current result
				t.State, failing = api.TrackedFailing, true
			}
			own.Track = append(own.Track, t)
		}
	}
	var table outline
	if failing { // the view takes long for a large table
		table = r.view(state, replicated, nil).table
	}
	for g := range owned {
		lose := func(start time.Time, cause string) {
			if o, ok := found[g]; (!ok || start.Before(o.Start)) && (g != api.DefaultGroup || len(replicated.Table().VIPs()) > 0) {
				found[g] = events.Outage{Start: start, Cause: "on " + r.cfg.Node + ", " + cause}
			}
		}
		n, services := own.For(g), table.owned[g].services
		if g == api.DefaultGroup {
			services = table.services - table.grouped
		}
		if t := deadProgram(n, services); t != nil {
			lose(tracker.FailingSince(t.Cause), t.Cause)
		}
		if services > 0 && !bereft.IsZero() {
			lose(bereft, "no service has enough healthy real servers")
		}
		for _, f := range n.Faults {
			switch code := fault.Code(f.Code); {
			case f.Blocks && f.Severity != api.Note && code != fault.NoLease, code == fault.Attaching: // other notes are steps of a move, or of a new VIP
				lose(looked.Add(-code.Rule().AlertAfter.Active), f.Cause())
			case code == fault.VIPIsolated && (!n.Eligible || gatewayLost(state.Isolated, n.Faults)):
				lose(looked.Add(-isolationDelay), f.Cause())
			}
		}
	}
	return found
}

// A serverWatch follows whether the health checks have left no service with enough real servers. It reads the verdicts,
// because only the active director has a fault for that.
type serverWatch struct{ enough time.Time } // the last look before the lack; zero: there is none

// look returns the earliest time at which the servers may have failed, or zero. looked is the time of the previous call.
// A lack must outlast verdictDelay, so that new servers have had their first check.
func (w *serverWatch) look(table ipvs.Table, effective ipvs.Effective, looked time.Time) time.Time {
	if !lacksServers(table, effective) {
		w.enough = time.Time{}
		return time.Time{}
	}
	if w.enough = cmp.Or(w.enough, looked); looked.Sub(w.enough) < verdictDelay {
		return time.Time{}
	}
	// The first failed attempt begins within an interval, and the retries follow it.
	detection := func(c ipvs.Check) time.Duration {
		c = c.WithDefaults()
		return time.Duration(max(c.Interval, c.Timeout)) + time.Duration(c.Fall)*time.Duration(max(c.Retry, c.Timeout))
	}
	longest := detection(ipvs.Check{}) // of the built-in checks
	for _, c := range table.Checks() {
		longest = max(longest, detection(c))
	}
	return w.enough.Add(-longest - verdictDelay)
}

// lacksServers reports whether no service works, and health checks are a reason for that.
func lacksServers(table ipvs.Table, effective ipvs.Effective) (lacks bool) {
	for s := range table.Services() {
		if !isClosed(s, effective) && !ignoresChecks(s, effective) {
			return false
		}
		lacks = lacks || s.Standing(effective.Verdicts().Of(s.Key), effective.Drains()).Servers > 0
	}
	return lacks
}

// An outageWatch has the groups that this director serves, according to its events.
type outageWatch map[string]*ownership

type ownership struct {
	began, ended time.Time // began: or when its last outage ended
	down, well   time.Time // the start of the present outage, and its end if that lasts
}

func (w outageWatch) follow(fresh []api.Event) {
	for _, e := range fresh {
		if e.Kind == events.Active || e.Kind == events.Standby {
			e.Groups, e.OneOwner = []string{api.DefaultGroup}, true
		}
		for _, g := range e.Groups {
			if e.OneOwner && (e.Kind == events.Active || e.Kind == events.Serving) {
				w[g] = &ownership{began: e.Time}
			} else if w[g] != nil && (e.Kind == events.Standby || e.Kind == events.Withdrawn) {
				w[g].ended = e.Time
			}
		}
	}
}

// look returns the outages that have begun or ended. A group that has left gets a last look, for the fault that moved it.
func (w outageWatch) look(losses map[string]events.Outage, now time.Time) events.Outages {
	found := events.Outages{}
	for g, o := range w {
		switch loss, lost := losses[g]; {
		case lost:
			if loss.Start.Before(o.began) {
				loss.Start = o.began
			}
			if o.well = (time.Time{}); o.down.IsZero() && !loss.Start.After(cmp.Or(o.ended, now)) {
				o.down = loss.Start
				found.Add(g, loss)
			}
		case o.down.IsZero():
		case o.well.IsZero():
			o.well = now
		case cmp.Or(o.ended, now).Sub(o.well) >= outageSettle:
			found.Add(g, events.Outage{Start: o.down, End: o.well})
			*o = ownership{began: o.well, ended: o.ended}
		}
		if !o.ended.IsZero() {
			delete(w, g)
		}
	}
	return found
}
