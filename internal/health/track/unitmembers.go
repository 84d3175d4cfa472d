package track

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/godbus/dbus/v5"

	"github.com/ipvs-ha/ipvs-ha/internal/health/unitgroup"
)

// A unit that only groups others stays active when their programs die, so its members decide. It fails when a member is
// lost, or when none runs although one should. A member that has never worked, such as a database cluster that was left
// behind by an upgrade, does not speak against those that run.

// maxMembers limits the members of a tracked unit, and those of its members, because each look asks systemd about each.
const maxMembers = 32

// A member is a looker for one member, on the connection of the tracked unit.
type member struct {
	*unit
	history *memberPast
	wanted  bool // a start of the grouping unit starts it

	// These are read while it is not active.
	ended    unitDetails
	onDemand bool // it waits for a socket or a timer, or has a condition that does not hold
}

// A memberPast is what the agent has seen of a member. The lookers of two roles may use it at the same time.
type memberPast struct {
	unit unitPast

	mu     sync.Mutex
	since  time.Time // when it was first seen active; zero: it is not
	worked bool      // it has done more than start and exit
}

// note records a look, and reports whether the member has ever worked.
func (p *memberPast) note(active bool, ended unitDetails) (worked bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	switch {
	case active && p.since.IsZero():
		p.since = time.Now()
	case active:
		p.worked = p.worked || time.Since(p.since) >= startTime
	case !p.since.IsZero():
		exitedAtOnce := ended.mainCode == mainExited && ended.mainEnded-ended.entered < startTime
		p.worked = p.worked || !exitedAtOnce
		p.since = time.Time{}
	}
	return p.worked
}

// judgeMembers returns what the members of g say about it. signalled says that any of them may have changed.
func (u *unit) judgeMembers(ctx context.Context, g unitgroup.Group, signalled bool) (sight, error) {
	if len(g.Members) > u.room {
		return sight{doubt: doubt{
			message: fmt.Sprintf("%s groups too many units (%d), and passes although their programs may have died", u.object, len(g.Members)),
			remedy:  "track the service of each program that the clients need instead",
		}}, u.followMembers(ctx, nil)
	}
	if err := u.followMembers(ctx, g.Members); err != nil {
		return sight{}, err
	}

	var standings []standing
	for _, name := range g.Members {
		m := u.members[name]
		m.wanted = slices.Contains(g.Wanted, name)
		m.room = u.room / (len(g.Members) + 1)
		if err := m.observe(ctx, signalled); err != nil {
			return sight{}, err
		}
		standings = append(standings, m.standing())
	}

	if slices.ContainsFunc(standings, func(s standing) bool { return s.runs }) {
		u.past.memberRan.Store(true)
	}
	return judgeGroup(u.object, standings, u.past.memberRan.Load()), nil
}

// followMembers subscribes to the signals of these members, and forgets the others.
func (u *unit) followMembers(ctx context.Context, names []string) error {
	for name, m := range u.members {
		if slices.Contains(names, name) {
			continue
		}
		if err := m.followMembers(ctx, nil); err != nil {
			return err
		}
		if err := u.conn.RemoveMatchSignalContext(ctx, m.changes()...); err != nil {
			return err
		}
		delete(u.members, name)
		u.past.members.Delete(name)
	}

	for _, name := range names {
		if u.members[name] != nil {
			continue
		}
		known, _ := u.past.members.LoadOrStore(name, &memberPast{})
		history := known.(*memberPast)
		object := u.object
		object.Unit, object.Invert = name, false

		m := &member{unit: newUnit(object, u.wake, &history.unit), history: history}
		m.conn = u.conn
		if err := m.subscribe(ctx); err != nil {
			return err
		}
		u.members[name] = m
	}
	return nil
}

// observe looks at the member.
func (m *member) observe(ctx context.Context, signalled bool) error {
	before := m.state.listedUnit
	if signalled {
		m.signalled.Store(true)
	}
	if err := m.update(ctx); err != nil {
		return err
	}

	if m.state.active() || !signalled && m.state.listedUnit == before {
		return nil
	}
	all, err := m.properties(ctx)
	if err != nil {
		return err
	}
	m.ended, m.onDemand = detailsOf(all), runsOnDemand(all)
	return nil
}

func runsOnDemand(all map[string]dbus.Variant) bool {
	skipped := timeOf(all, "Condition") != 0 && !property[bool](all, "ConditionResult") || property[string](all, "Result") == "exec-condition"
	return skipped || len(property[[]string](all, "TriggeredBy")) > 0
}

// A standing is what a look at a member means for its group.
type standing struct {
	sight
	runs     bool // it passes, and has a program
	worked   bool // this agent has seen it work
	expected bool // it does not pass, and nothing says that it is meant to rest
	dormant  bool // it has worked, and starts again on demand
	crashed  bool // it has failed, and not in its start
}

func (m *member) standing() standing {
	state := m.state
	s := standing{sight: m.last, worked: m.history.note(state.active(), m.ended)}
	if s.problem == "" {
		s.runs = state.hasProcess() || state.ActiveState != "active" || m.last.grouping
		return s
	}

	job := !state.active() && m.ended.kind == "oneshot" && !s.worked
	waits := m.onDemand && s.stopped
	s.dormant = waits && s.worked

	// Only a member that the group itself starts is missed after a clean end.
	endsCleanly := s.stopped || state.JobType == "stop"
	s.expected = state.LoadState == "loaded" && !job && !waits && (m.wanted || !endsCleanly)
	s.crashed = s.expected && (state.active() || state.failed() && !s.failedStart)
	return s
}

// judgeGroup returns the sight of the active unit of o. hadProgram says that some member was seen to run.
func judgeGroup(o Object, members []standing, hadProgram bool) sight {
	runs := slices.ContainsFunc(members, func(m standing) bool { return m.runs })
	expected := slices.DeleteFunc(slices.Clone(members), func(m standing) bool { return !m.expected })

	// A crash from before the agent's start must not bar a primary that has served since.
	lost := slices.IndexFunc(expected, func(m standing) bool { return m.worked || m.crashed && !o.Primary })
	failed := slices.IndexFunc(expected, func(m standing) bool { return m.failed })
	switch {
	case runs && o.Invert:
		return sight{grouping: true}
	case lost >= 0:
		return expected[lost].ofGroup(o)
	case runs && failed >= 0:
		return sight{grouping: true, doubt: doubt{
			message: o.String() + " passes because of its other members, although " + expected[failed].problem,
			remedy:  "if the clients need that member, repair it; otherwise disable it, and run: systemctl reset-failed",
		}}
	case runs:
		return sight{grouping: true}
	case len(expected) > 0:
		// One that is on its way up may still end the failure.
		v := expected[max(0, slices.IndexFunc(expected, standing.inTransit))].ofGroup(o)
		v.unseen = !hadProgram && v.stopped && failed < 0
		return v
	case hadProgram && !slices.ContainsFunc(members, func(m standing) bool { return m.dormant }):
		return sight{problem: "no member of " + o.Unit + " runs", stopped: true, final: o.AtOnce}
	}
	return sight{}
}

// ofGroup returns the sight of a group that fails because of m.
func (m standing) ofGroup(o Object) sight {
	v := m.sight
	v.problem = o.Unit + " fails, because " + m.problem
	v.stopped, v.failed = m.stopped || m.failed, false // "systemctl reset-failed" does nothing for the tracked unit itself
	return v
}
