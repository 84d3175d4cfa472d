package status

import (
	"cmp"
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/events"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/reply"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/quiet"
	"github.com/ipvs-ha/ipvs-ha/track"
)

const (
	outageSettle   = time.Second      // of service before an outage has ended: a program in a crash loop has only one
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
	for ctx.Err() == nil {
		added, changed, now := log.Added(), tracker.Changed(), time.Now()
		fresh, newest := log.Since(position)
		var poll <-chan time.Time
		if owned.follow(fresh); len(owned) > 0 {
			to.RecordOutages(owned.look(r.losses(owned, tracker, looked), time.Now()))
			poll = time.After(quiet.UntilBeat(faultPoll))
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
func (r *Reporter) losses(owned outageWatch, tracker *track.Tracker, looked time.Time) map[string]events.Outage {
	var own api.NodeStatus
	state, replicated, found := r.node.State(), r.replica.State(), map[string]events.Outage{}
	r.director.Report(&own, state)
	own.Track = nil
	failing := reply.HasFault(own.Faults, fault.NoHealthyServer) || reply.HasFault(own.Faults, fault.FewHealthyServers)
	for _, s := range tracker.States(r.cfg.Cluster.Address) {
		if t := (api.Tracked{Kind: s.Kind, Groups: s.Groups, Cause: s.Failing}); !s.Optional {
			if s.Failing != "" { // also while it has no current result
				t.State, failing = api.TrackedFailing, true
			}
			own.Track = append(own.Track, t)
		}
	}
	all := review{findings: &findings{faults: own.Faults}}
	if failing { // the view takes long for a large table
		all.view = r.view(state, replicated, nil)
		all.judgeServices()
	}
	for g := range owned {
		lose := func(start time.Time, cause string) {
			if o, ok := found[g]; (!ok || start.Before(o.Start)) && (g != api.DefaultGroup || len(replicated.Table().VIPs()) > 0) {
				found[g] = events.Outage{Start: start, Cause: "on " + r.cfg.Node + ", " + cause}
			}
		}
		n, services := own.For(g), all.table.owned[g].services
		if g == api.DefaultGroup {
			services = all.table.services - all.table.grouped
		}
		if t := deadProgram(n, services); t != nil {
			lose(tracker.FailingSince(t.Cause), t.Cause)
		}
		for _, f := range n.Faults {
			switch code := fault.Code(f.Code); {
			case f.Blocks && f.Severity != api.Note && code != fault.NoLease, code == fault.Attaching: // other notes are steps of a move, or of a new VIP
				lose(looked.Add(-code.Rule().AlertAfter.Active), f.Cause())
			case code == fault.VIPIsolated && (!n.Eligible || gatewayLost(state.Isolated, n.Faults)):
				lose(looked.Add(-isolationDelay), f.Cause())
			case f.Severity == api.Outage && services > 0: // no service has a healthy server left
				for _, c := range replicated.Table().Checks() {
					c = c.WithDefaults()
					lose(looked.Add(-time.Duration(c.Fall)*time.Duration(max(c.Interval, c.Retry)+c.Timeout)), f.Reason)
				}
			}
		}
	}
	return found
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
