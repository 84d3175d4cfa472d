package history

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

const (
	// proofInterval is the time between an owner's looks.
	proofInterval = time.Second
	// maxLookGap is the longest time between an owner's looks, unless its agent has stalled.
	maxLookGap = proofInterval * 3 / 2
	// settleTime is the service after which an outage has ended, so that a program in a crash loop has only one.
	settleTime = time.Second
	// stopLead is how much sooner than the agent a tracked program may stop unnoticed, when their host shuts down.
	stopLead = 200 * time.Millisecond
)

// A Look is what a director finds when it examines itself. Its times have a monotonic reading.
type Look struct {
	// InUse says for each group with one owner whether it has VIPs. It is nil while the table is not known.
	InUse map[string]bool
	// Proofs has an entry for each group that the director owns.
	Proofs map[string]Proof
	// Obstacles says why it could not take a group over. The key "" stands for all groups.
	Obstacles map[string][]string
	// Topics has those of the Obstacles that have one, by their text.
	Topics map[string]spans.Topic
	// Unserved says since when no client of a group has got through to a port, whichever director has measured that.
	Unserved map[string]time.Time
	// Woke is the end of the agent's last stall, or zero.
	Woke time.Time
}

// A Proof says whether the clients of a group are served.
type Proof struct {
	// Lacks says why they are not. Until is then the last time at which all conditions held, or zero if they never have.
	Lacks []string
	Until time.Time
	// Witnessed is Until for those Lacks that a check or the clients have dated without an estimate, or the network by its
	// last frame. It may be zero.
	Witnessed time.Time
	// Doubts says why the clients of a whole VIP may get nothing, although that is no outage of the group. Until is then
	// the last time without such a doubt.
	Doubts []string
	// Failing is since when no client has got through, if that is still too short to judge. Served is the last client
	// that is known to have got through. Both may be zero.
	Failing, Served time.Time
	// Down has the services that fail, whatever the rest of the group does.
	Down map[Failure]Evidence
	// Without Lacks, Since is the time from which all conditions have held, as far as that is known.
	Since time.Time
	// Topics has those of the Lacks that have one, by their text.
	Topics map[string]spans.Topic
	// Lapsed and Renewed are set once, after the lease or the fence was renewed too late.
	Lapsed, Renewed time.Time
	LapseCause      string
	// CutOff and Doubt are those of the span.
	CutOff bool
	spans.Doubt
}

// An observation is the input for one step of a writer.
type observation struct {
	Look
	// events has this node's events since the last step.
	events []spans.Event
	// cluster is zero while the node stops. others names the nodes whose events it has.
	cluster cluster.State
	others  []string
	last    bool
}

// A writer turns observations into the spans of one node.
type writer struct {
	tenures  map[string]*tenure
	unfit    map[string]*entry
	inUse    map[string]bool
	absences absences
	// untold has the last span of each former tenure while its causes may still change.
	untold   map[string]*entry
	partings map[string]parting
	// stopping is when the agent began to stop, and with it the tracked checks.
	stopping time.Time
}

// A tenure is the lease of one group.
type tenure struct {
	span *entry
	// served has the last spans of service before span.
	served []*entry
	// down has the open spans of its services.
	down map[Failure]*entry
	// well is for how long the span, which is Unable, had lasted when the proof returned; nil: it has not.
	well *time.Duration
	// steps says since when each step of a move has been among the causes.
	steps map[string]time.Time
	// looked is the last look. stalled and woke are the looks around the last stall. All have a monotonic reading.
	looked, stalled, woke time.Time
}

func newWriter() *writer {
	return &writer{tenures: map[string]*tenure{}, unfit: map[string]*entry{}, untold: map[string]*entry{}, partings: map[string]parting{}}
}

// owned returns the groups that need a Proof with these events. One that has left needs it for the fault that moved it.
func (w *writer) owned(fresh []spans.Event) []string {
	groups := slices.Collect(maps.Keys(w.tenures))
	for _, e := range fresh {
		if e.Begins("") != nil {
			groups = append(groups, e.Owned()...)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// write takes an observation, and returns the interval at which it wants the next ones.
func (w *writer) write(b *book, o observation) time.Duration {
	for _, t := range w.tenures {
		t.noteLook()
	}
	for _, e := range o.events {
		w.follow(b, e, o.Look)
	}
	if b.running == nil {
		return spans.CopyInterval
	}
	pace := w.absences.write(b, o)
	for group, t := range w.tenures {
		t.judge(b, o.idle(group), o.Proofs[group], b.present, settleTime)
		t.followServices(b, o.Proofs[group].Down)
		// Nothing signals that the network is back.
		if pace = min(pace, proofInterval); t.well != nil || t.span.CutOff {
			pace = lookPause
		}
	}
	if w.reconsider(b, o.Look) {
		pace = min(pace, proofInterval)
	}
	w.writeObstacles(b, o.Obstacles, o.Topics)
	w.complete(b, o.Look)
	if o.InUse != nil {
		for group, used := range w.inUse {
			if used && !o.InUse[group] && w.tenures[group] == nil {
				b.add(spans.Span{Kind: spans.Removal, Group: group, Start: b.present, Ending: spans.Closed})
			}
		}
		w.inUse = o.InUse
	}
	b.prove(b.running, b.present)
	if o.last {
		b.end(b.running, b.present, spans.Closed)
	}
	return pace
}

func (l Look) idle(group string) bool {
	used, known := l.InUse[group]
	return known && !used
}

// follow begins and ends what an event says.
func (w *writer) follow(b *book, e spans.Event, look Look) {
	if e.Kind == events.Started {
		run := spans.Span{Kind: spans.Run, Start: e.Time, Heard: b.alive, Event: e.Number, First: e.Since.IsZero()}
		if b.ended != "" {
			run.Causes = []string{b.ended}
		}
		b.running = b.add(run)
	}
	if e.Kind == events.Stopping {
		w.stopping = e.Time
	}
	for _, group := range e.Owned() {
		next := e.Begins(group)
		if t := w.tenures[group]; t != nil && (e.Ends() || next != nil) {
			t.judge(b, t.span.Kind == spans.Idle, look.Proofs[group], e.Time, 0)
			if removal := e.End(&t.span.Span); removal != nil {
				b.add(*removal)
			}
			if unchecked := e.Time.Sub(w.stopping); !w.stopping.IsZero() && unchecked > 0 && e.To == "" {
				t.span.End = spans.Earlier(t.span.End, w.stopping.Add(-stopLead))
				t.span.Add(spans.Doubt{Estimate: unchecked > spans.Accuracy/2})
			}
			if t.span.Ending == spans.Failed {
				t.span.End = t.lastProof(b, t.span.End)
			}
			b.end(t.span, t.span.End, t.span.Ending)
			t.endBefore(b, cmp.Or(e.Since, e.Time))
			for _, failure := range t.down {
				b.end(failure, e.Time, spans.Failed)
			}
			w.part(b, t.span, look.Proofs[group])
			w.untold[group] = t.span
			delete(w.tenures, group)
		}
		if next != nil {
			if look.idle(group) {
				next.Kind = spans.Idle
			}
			// Messages that have waited during a stall do not show until when their sender served.
			queued := !look.Woke.IsZero() && next.Heard.Sub(b.at(look.Woke)).Abs() < proofInterval/2
			if queued && !next.Handed {
				next.Heard = time.Time{}
			}
			w.tenures[group] = &tenure{span: b.add(*next), down: map[Failure]*entry{}, looked: time.Now()}
		}
	}
}

func (t *tenure) noteLook() {
	now := time.Now()
	if now.Sub(t.looked) > maxLookGap {
		t.stalled, t.woke = t.looked, now
	}
	t.looked = now
}

// lastProof returns the end of a service that seems to have failed at that time. A stalled agent sees neither its
// program nor its network, so a failure during the stall, or found right after it, dates from the last look before it.
func (t *tenure) lastProof(b *book, failed time.Time) time.Time {
	stalled := b.at(t.stalled)
	unseen := failed.After(stalled) && failed.Before(b.at(t.woke).Add(proofInterval))
	if !unseen || t.span.Kind != spans.Serving {
		return failed
	}
	t.span.Add(spans.Doubt{Estimate: failed.Sub(stalled) > spans.Accuracy/2})
	return spans.Later(t.span.Start, stalled)
}

// judge carries the tenure forward to now. A proof that has returned must last for settle.
func (t *tenure) judge(b *book, idle bool, p Proof, now time.Time, settle time.Duration) {
	lacks := len(p.Lacks) > 0 && !idle && b.at(p.Until).Before(now)
	if idle != (t.span.Kind == spans.Idle) {
		t.turn(b, map[bool]spans.Kind{true: spans.Idle, false: spans.Serving}[idle], now, "the VIPs in the table have changed")
	}
	t.lapse(b, p, now)
	switch {
	case lacks:
		if t.span.Kind != spans.Unable {
			t.turn(b, spans.Unable, t.lastProof(b, b.at(p.Until)))
		}
		t.well, t.span.CutOff = nil, t.span.CutOff || p.CutOff
		t.span.Add(p.Doubt)
		t.explain(b, p)
		t.backdate(b, p)
	case t.span.Kind == spans.Unable:
		if since := b.at(p.Since); t.well == nil && since.After(t.span.Start) {
			t.well = new(since.Sub(t.span.Start))
		} else if t.well == nil {
			t.well = new(now.Sub(t.span.Start))
		}
		if since := t.span.Start.Add(*t.well); now.Sub(since) > settle {
			t.turn(b, spans.Serving, since, "served again")
		}
	}
	if t.span.Kind == spans.Serving {
		t.doubt(b, p, now)
	}
	b.prove(t.span, now)
}

// doubt marks the service that p does not vouch for.
func (t *tenure) doubt(b *book, p Proof, now time.Time) {
	switch unsure := len(p.Doubts) > 0; {
	case unsure && !t.span.Unsure:
		if since := b.at(p.Until); since.After(t.span.Start) {
			t.turn(b, spans.Serving, spans.Earlier(since, now))
		}
		t.span.Unsure = true
		t.span.Causes = nil
	case !unsure && t.span.Unsure:
		t.turn(b, spans.Serving, now, "served again")
	}
	b.explain(t.span, p.Doubts)
}

// turn ends the tenure's span, and begins the next.
func (t *tenure) turn(b *book, kind spans.Kind, at time.Time, causes ...string) {
	t.close(b, at, spans.Closed)
	t.span, t.well = b.add(spans.Span{Kind: kind, Group: t.span.Group, Start: t.span.End, Causes: causes}), nil
}

func (w *writer) writeObstacles(b *book, obstacles map[string][]string, topics map[string]spans.Topic) {
	for group, e := range w.unfit {
		switch {
		case e.Ending == spans.Open && len(obstacles[group]) == 0:
			b.end(e, b.present, spans.Closed)
		case e.Ending != spans.Open && b.present.Sub(e.End) > spans.CopyInterval:
			delete(w.unfit, group)
		case e.Ending != spans.Open && len(obstacles[group]) > 0:
			// A check that flaps on a standby must not push the outages out of the record.
			b.end(e, b.present, spans.Open)
		}
	}
	for group, causes := range obstacles {
		if w.unfit[group] == nil {
			w.unfit[group] = b.add(spans.Span{Kind: spans.Unfit, Group: group, Start: b.present})
		}
		for _, cause := range causes {
			b.revise(w.unfit[group], cause, topics[cause], true)
		}
		b.prove(w.unfit[group], b.present)
	}
}
