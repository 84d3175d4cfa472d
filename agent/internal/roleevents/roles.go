package roleevents

import (
	"cmp"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/events"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/role"
	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// An observation is the state of this node's role.
type observation struct {
	now   time.Duration // since boot
	role  role.Role
	owner bool // the node answers for the VIPs
	held  int  // number of VIPs on the host
}

// A roleWatch returns an event when this node has become active, and when it is standby again. It
// follows one tenure at a time.
type roleWatch struct {
	witness bool
	keeps   bool // this node takes VIPs

	tenure  cluster.Tenure
	phase   phase
	ready   time.Duration // times of the steps that are not in tenure; 0: not done
	up      time.Duration
	shut    time.Duration
	gone    time.Duration
	dueLate time.Duration // when an event reports the phase as incomplete
}

type phase int

const (
	resting phase = iota // all events have been returned
	rising
	falling
)

// tell accepts the newest state of a tenure. It first returns the incomplete event of the previous phase.
func (w *roleWatch) tell(t cluster.Tenure, now time.Duration) (told []api.Event) {
	began := w.tenure.Term != t.Term || w.tenure.Leased != t.Leased
	if began || w.phase == rising {
		told = w.finish(now)
	}
	if began {
		w.ready, w.up = 0, 0
	}
	w.tenure, w.phase, w.dueLate = t, rising, now+changeLimit
	if t.Ended != 0 {
		w.phase, w.shut, w.gone = falling, 0, 0
	}
	return told
}

// look records the steps that are done, and returns the event of a complete phase.
func (w *roleWatch) look(s observation) []api.Event {
	done := false
	switch w.phase {
	case resting:
		return nil
	case rising:
		if w.ready == 0 && s.role.Active && (s.role.Term >= w.tenure.Term || w.tenure.Rise == lease.Alone) { // a lone director has no term of its own
			w.ready = s.role.Since
		}
		if w.up == 0 && s.owner {
			w.up = s.now
		}
		done = w.witness || w.ready != 0 && (!w.keeps || w.up != 0)
	case falling:
		if w.shut == 0 && !s.owner {
			w.shut = s.now
		}
		if w.gone == 0 && !s.owner && s.held == 0 {
			w.gone = s.now
		}
		done = !w.keeps || w.gone != 0
	}
	if done || s.now >= w.dueLate {
		return w.finish(s.now)
	}
	return nil
}

// wait returns the time until look must be called again, if nothing changes in the meantime.
func (w *roleWatch) wait(now time.Duration) time.Duration {
	if w.phase == resting {
		return time.Hour
	}
	return max(w.dueLate-now, 0)
}

// finish returns the event that reports the current phase, listing the steps completed so far.
func (w *roleWatch) finish(now time.Duration) []api.Event {
	t := w.tenure
	event := api.Event{Term: t.Term}
	switch w.phase {
	case rising:
		event.Kind, event.Cause = events.Active, riseCause(t)
		if w.witness {
			event.Kind = events.Leader
		}
		from := mark{"elected", t.Elected}
		switch {
		case t.Rise == lease.Alone:
			from, t.Leased = mark{"claim won", t.Leased}, 0
		case t.Rise == lease.Unbarred:
			from = mark{"lease granted", t.Leased}
		case t.Freed != 0 && (t.Stood == 0 || t.Freed <= t.Stood):
			from = mark{"lease ended", t.Freed}
		case t.Stood != 0:
			from = mark{"stood for election", t.Stood}
		}
		event.From = from.name
		steps := []mark{{"lease ended", t.Freed}, {"stood for election", t.Stood}, {"elected", t.Elected}, {"lease granted", t.Leased}, {"daemons ready", w.ready}, {"VIPs up", w.up}}
		event.Steps, event.TotalMS = stepsSince(from, steps)
		if w.keeps && w.up == 0 {
			event.Cause += "; the VIPs are not up yet, see status"
		}
	case falling:
		event.Kind, event.Cause = events.Standby, fallCause(t)
		if t.Fall == lease.Given {
			event.To = t.Heir
		}
		if w.witness {
			event.Kind = events.Follower
		}
		event.Time = time.Now().Add(t.Ended - now)
		from := mark{"lease ended", t.Ended}
		event.From = from.name
		if w.keeps {
			event.Steps, event.TotalMS = stepsSince(from, []mark{{"fence shut", w.shut}, {"VIPs gone", w.gone}})
		}
	default:
		return nil
	}
	w.phase = resting
	return []api.Event{event}
}

// A mark is a step and the time since boot when it was done; 0: not done.
type mark struct {
	name string
	at   time.Duration
}

// stepsSince returns the time that each step took, in whole milliseconds that add up to the total.
func stepsSince(from mark, marks []mark) (steps []api.Step, total int64) {
	slices.SortStableFunc(marks, func(a, b mark) int { return cmp.Compare(a.at, b.at) })
	for _, m := range marks {
		if m.at == 0 || m.at < from.at || m.name == from.name {
			continue
		}
		ms := m.at.Milliseconds() - from.at.Milliseconds()
		steps = append(steps, api.Step{Name: m.name, MS: ms - total})
		total = ms
	}
	return steps, total
}
