package grouplease

import (
	"cmp"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// judge updates what this director says about g.
func (m *Machine) judge(g *group, inTouch bool) {
	f, o := &g.Fitness, &m.owners[g.Slot]
	usable := m.known.Has(g.Slot) && g.Usable
	switch {
	case !usable && g.ready != 0: // whatever comes next in this slot is placed anew
		g.ready, g.emptied, *o = 0, true, owner{}
	case usable && g.ready == 0 && inTouch:
		if g.ready = m.now; g.emptied && m.now >= o.until { // the last owner may have been heard after that
			*o = owner{}
		}
	}
	if f.Barred {
		g.barredAt = m.now
	}
	if g.probed != 0 && m.answered() > g.probed {
		g.probed = 0
		m.renewal.Probed(&g.patience, m.now, m.now-m.answered(), m.longest())
	}
	if f.Class != 0 || f.Settle != 0 || g.damped.Class != 0 { // otherwise nothing can improve
		g.damped = g.damper.Set(m.now, leasing.Rating[lease.Fitness]{Fitness: *f, Passing: f.Undamped(), Barred: f.Barred, Settle: f.Settle})
	}
	m.hearPlea(g)
	m.plead(g)
	w, told := &g.word, &g.damped
	if w.Untried = o.id == "" && m.now < m.started+leasing.SteadyTime; w.Untried {
		told = f
	}
	w.Slot, w.Rank, w.Unanswered = g.Slot, g.Rank, g.permit && !inTouch
	w.Fitness = lease.Fitness{Class: told.Class, Weights: told.Weights, Barred: told.Barred, Preference: f.Preference, Failed: f.Failed}
	w.Able = usable && inTouch && !m.closed && f.Class != lease.WitnessClass && !g.shutting && g.probed == 0 &&
		m.now >= m.notes.unknown && (g.phase != lease.Idle || m.now >= g.limit)
	if m.closed {
		g.word.Fitness = lease.Fitness{Class: lease.WitnessClass}
	}
	m.wake(m.notes.unknown)
}

// ranked returns w's fitness, with a preference in which its rank comes first.
func (w *Word) ranked() lease.Fitness {
	f := w.Fitness
	f.Preference += w.Rank * (lease.MaxPreference + 1)
	return f
}

// precedes reports whether d is able to take g over, and comes before this node in the order of succession.
func (m *Machine) precedes(d *director, g *group) bool {
	w := d.word(g.Slot)
	return w != nil && w.Able && cmp.Or(w.ranked().Compare(g.word.ranked()), cmp.Compare(d.id, m.cfg.ID)) < 0
}

// others yields the other directors that are being heard.
func (m *Machine) others(yield func(*director) bool) {
	for _, d := range m.directors {
		if d.id != m.cfg.ID && d.fresh(m.now) && m.sameVoters(d.ask) && !yield(d) {
			return
		}
	}
}

// await begins to ask for g's lease when it is this node's turn.
func (m *Machine) await(g *group) {
	o := &m.owners[g.Slot]
	if m.wake(g.limit); g.move.Heir != "" && (m.now >= g.moveEnd || o.id != m.cfg.ID) {
		g.move = Move{}
	}
	switch fall, _ := m.obstacle(g); {
	case g.permit && !g.shutting && fall == "":
		g.tenure = lease.Tenure{Rise: lease.Resumption}
		m.want(g)
	case !g.word.Able:
		g.free = 0
	case m.named(g):
		m.inherit(g)
	case m.claimed(g):
		g.free = 0
	default:
		g.free = cmp.Or(g.free, m.now)
		if at := m.turn(g); m.now < at {
			m.wake(at)
			return
		}
		g.tenure = m.succession(g)
		m.want(g)
	}
}

// succession returns the beginning of a tenure for which nobody has named this node.
func (m *Machine) succession(g *group) lease.Tenure {
	o, t := &m.owners[g.Slot], lease.Tenure{Stood: m.now, Heard: m.owners[g.Slot].heard}
	switch {
	case g.barredAt > o.until && o.id != "":
		t.Rise, t.Former = lease.Unbarred, m.cfg.Node.Name(o.id)
	case o.id == "":
		t.Rise = lease.Placed
	case o.id == m.cfg.ID:
		t.Rise, t.Freed = lease.Resumption, min(o.until, m.now)
	default:
		t.Rise, t.Former, t.Freed = lease.Succession, m.cfg.Node.Name(o.id), min(o.until, m.now)
		if o.gone {
			t.Reason = "it no longer served"
		}
		if !o.meant {
			m.renewal.NoteFailover(o.id, o.heard, t.Freed)
		}
	}
	return t
}

// claimed reports whether another director has g's lease, or should get it, as far as this node knows. If this node asked
// nevertheless, that director would lose this node's vote.
func (m *Machine) claimed(g *group) bool {
	o := &m.owners[g.Slot]
	at := max(m.Bound(g.Slot), o.excused())
	if d := m.director(o.id); o.meant && d != nil && d.word(g.Slot) == nil && o.id != m.cfg.ID && m.applies(AwaitTable) {
		at = max(at, o.until+m.cfg.Timing.Lease) // the owner's table has emptied the group, and this node's is about to
	}
	if m.now < at {
		m.wake(at)
		return true
	}
	busy := func(v *voter) bool { return v.Busy.Has(g.Slot) && m.now < v.arrived+m.cfg.Timing.Lease/2 }
	return m.rival(g) || slices.ContainsFunc(m.voters, busy) && m.applies(HeedBusy)
}

// rival reports whether another director serves g, or has a better claim to it than this node. The heir comes first, then
// the last owner, and then the order of succession.
func (m *Machine) rival(g *group) bool {
	id, o, heir := g.Slot, &m.owners[g.Slot], m.heir(g.Slot)
	for d := range m.others {
		w := d.word(id)
		switch {
		case !m.applies(GiveWay):
		case d.ask.Holds.Has(id), d.id == heir && w != nil && w.Able:
			return true
		case heir == m.cfg.ID || !d.ask.Wants.Has(id):
		case d.id == o.id && !o.gone, g.until == 0 && m.precedes(d, g):
			return true
		}
	}
	return false
}

// turn returns when this node may ask for g's free lease.
func (m *Machine) turn(g *group) time.Duration {
	t, at, o := m.cfg.Timing, g.free, &m.owners[g.Slot]
	if o.id == m.cfg.ID && !o.meant && m.applies(Resume) {
		return at
	}
	heard := 1
	for d := range m.others {
		if m.precedes(d, g) { // it asks at once, unless it sees things differently
			at = g.free + t.Lease
		}
		// A preferred director that is not ready may be so in a moment.
		w := d.word(g.Slot)
		if w != nil && (w.ranked().Preference <= g.word.ranked().Preference || !w.Untried && (w.Able || w.Fitness.Class == lease.WitnessClass)) {
			heard++
		}
	}
	directors := 0
	for _, v := range m.members {
		if !v.Witness {
			directors++
		}
	}
	if o.id == "" && heard < directors && m.applies(AwaitAll) {
		at = max(at, g.ready+2*t.Lease, m.started+2*t.Heartbeat)
	}
	return at
}
