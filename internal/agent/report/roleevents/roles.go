package roleevents

import (
	"cmp"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// An observation is the state of this node's role, and of the VIPs of one slot.
type observation struct {
	now   time.Duration // since boot
	role  role.Role
	owner bool // the node answers for the VIPs
	held  int  // number of VIPs on the host
}

// A roleWatch returns an event when this node has become the owner of a slot, and when that has ended. It
// follows one tenure at a time.
type roleWatch struct {
	id      slot.ID
	group   string // in the slot, if that has something to serve; otherwise no event is returned
	witness bool
	keeps   bool // this node takes VIPs

	tenure  cluster.Tenure
	former  string        // the name under which this tenure has been told, if that has left the slot since
	came    time.Duration // when group came into the slot
	served  time.Duration // when the previous tenure ended
	ended   time.Time     // tenure.Ended, by the wall clock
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
		told = w.finish()
	}
	w.ended = time.Now().Add(t.Ended - now)
	if !began && t.Ended != 0 && len(told) > 0 { // the end is dated back, and the beginning must stay before it
		told[0].Time = w.ended.Add(-time.Millisecond)
	}
	if began {
		w.ready, w.up, w.former, w.served = 0, 0, "", w.tenure.Ended
	}
	w.tenure, w.phase, w.dueLate = t, rising, now+changeLimit
	if t.Ended != 0 {
		w.phase, w.shut, w.gone = falling, 0, 0
		if w.group == "" { // its end has been told, or its beginning has not
			w.phase = resting
		}
	}
	return told
}

// follow notes which group is in the slot. A group that leaves it is withdrawn at once, because the lease goes on if
// it was only renamed.
func (w *roleWatch) follow(s observation) (told []api.Event) {
	slots, group := s.role.Slots, ""
	if slots.Usable().Has(w.id) {
		group = slots.Name(w.id)
	}
	if group == w.group {
		return nil
	}
	holds := w.tenure.Leased != 0 && w.tenure.Ended == 0
	if w.group != "" {
		if w.phase == rising {
			told = w.finish()
		}
		if holds || w.phase == falling {
			w.former = w.group
			cause := "removed from the table, or now an anycast group"
			if _, exists := slots.Named(w.group); exists {
				cause = "no address is left that is not changing groups"
			}
			told = append(told, w.ofGroup(api.Event{Kind: events.Withdrawn, Time: time.Now(), Cause: cause}))
		}
	}
	if w.group, w.came, w.phase = group, s.now, resting; holds {
		w.phase, w.ready, w.up, w.dueLate = rising, 0, 0, s.now+changeLimit
	}
	return told
}

// look records the steps that are done, and returns the event of a complete phase.
func (w *roleWatch) look(s observation) []api.Event {
	told, done := w.follow(s), false
	switch w.phase {
	case resting:
		return told
	case rising:
		switch {
		case w.ready != 0:
		case w.id != slot.Default:
			if s.role.Owns.Has(w.id) {
				w.ready = s.now
			}
		case s.role.Active && (s.role.Term >= w.tenure.Term || w.tenure.Rise == lease.Alone): // a lone director has no term of its own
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
		told = append(told, w.finish()...)
	}
	return told
}

// wait returns the time until look must be called again, if nothing changes in the meantime.
func (w *roleWatch) wait(now time.Duration) time.Duration {
	if w.phase == resting || w.group == "" {
		return time.Hour
	}
	return max(w.dueLate-now, 0)
}

// finish returns the event that reports the current phase, listing the steps completed so far.
func (w *roleWatch) finish() []api.Event {
	if w.group == "" {
		return nil
	}
	t := w.tenure
	event := api.Event{Term: t.Term}
	switch w.phase {
	case rising:
		event.Kind, event.Cause = events.Active, riseCause(t)
		if w.witness {
			event.Kind = events.Leader
		}
		from, stood, ready := mark{"elected", t.Elected}, "stood for election", w.ready
		if w.id != slot.Default { // it has no election, and the sync daemons do not change for it
			event.Kind, event.Time = events.Serving, time.Now()
			from, stood, ready, t.Elected = mark{"lease granted", t.Leased}, "asked for the lease", 0, 0
		}
		switch {
		case t.Rise == lease.Alone:
			from, t.Leased = mark{"claim won", t.Leased}, 0
		case t.Rise == lease.Unbarred:
			from = mark{"lease granted", t.Leased}
		case t.Freed != 0 && (t.Stood == 0 || t.Freed <= t.Stood):
			from = mark{"lease ended", t.Freed}
		case t.Stood != 0:
			from = mark{stood, t.Stood}
		}
		event.From = from.name
		steps := []mark{{"lease ended", t.Freed}, {stood, t.Stood}, {"elected", t.Elected}, {"lease granted", t.Leased}, {"daemons ready", ready}, {"VIPs up", w.up}}
		event.Steps, event.TotalMS = stepsSince(from, steps)
		event.Planned = w.former == "" && cluster.IsPlanned(t)
		switch {
		case w.former != "":
		case t.Rise == lease.Handover:
			event.Former = t.Former
		case w.served > max(t.Heard, w.came):
			event.Since = time.Now().Add(w.served - boottime.Now())
		case t.Former != "" && t.Heard > w.came:
			event.Former, event.Since = t.Former, time.Now().Add(t.Heard-boottime.Now())
		}
		if w.former != "" && w.former != w.group {
			event.Cause = "has the lease of the former group " + w.former
		}
		if w.former != "" { // the steps are long ago
			event.From, event.Steps, event.TotalMS = "", nil, 0
		}
		if w.keeps && w.up == 0 {
			event.Cause += "; the VIPs are not up yet, see status"
		}
	case falling:
		event.Kind, event.Cause = events.Standby, fallCause(w.id, t)
		if t.Fall == lease.Given {
			event.To = t.Heir
		}
		if w.witness {
			event.Kind = events.Follower
		} else if w.id != slot.Default {
			event.Kind = events.Withdrawn
		}
		event.Time = w.ended
		if t.Fall == lease.Unheard && t.Since != 0 {
			event.Since = w.ended.Add(min(t.Since-t.Ended, 0))
		}
		from := mark{"lease ended", t.Ended}
		event.From = from.name
		if w.keeps {
			event.Steps, event.TotalMS = stepsSince(from, []mark{{"fence shut", w.shut}, {"VIPs gone", w.gone}})
		}
	default:
		return nil
	}
	w.phase = resting
	return []api.Event{w.ofGroup(event)}
}

// ofGroup names the group in e, unless that is the default group.
func (w *roleWatch) ofGroup(e api.Event) api.Event {
	if w.id != slot.Default {
		e.Term, e.Groups, e.OneOwner = 0, []string{w.group}, true
	}
	return e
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
