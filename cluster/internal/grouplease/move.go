package grouplease

import (
	"cmp"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// Limits of the pause after a move to a fitter director has failed. It doubles each time.
const minRetry, maxRetry = 2 * time.Second, time.Minute

// Give begins to move a slot's lease to the director with the id heir. It returns false if this node does not have the
// lease or is moving it already, or if heir is not another voter. The move is over when Status.Heir is "".
func (m *Machine) Give(id slot.ID, heir, why string) bool {
	m.begin()
	g := &m.groups[id]
	ok := g.phase == lease.Held && g.serves(m.now) && g.move.Heir == "" && heir != m.cfg.ID && m.voter(heir) != nil
	if ok {
		m.name(g, heir, why)
	}
	m.advance()
	return ok
}

// Heirs returns the ids of the other directors that are able to get a slot in a planned move, the best first. None
// would serve worse than that one.
func (m *Machine) Heirs(id slot.ID) []string {
	m.now = m.cfg.Now()
	return m.heirs(&m.groups[id], anyone)
}

func anyone(*director) bool { return true }

// heirs is like Heirs, but considers only the directors that pass.
func (m *Machine) heirs(g *group, pass func(*director) bool) (ids []string) {
	for {
		id := m.bestOf(g, func(d *director) bool { return pass(d) && !slices.Contains(ids, d.id) })
		if id == "" || len(ids) > 0 && m.director(ids[0]).word(g.Slot).Fitness.ServesBetter(m.director(id).word(g.Slot).Fitness) {
			return ids
		}
		ids = append(ids, id)
	}
}

// choose returns the one of heirs to which a slot may move now, or "". See Config.Choose.
func (m *Machine) choose(id slot.ID, heirs []string) string {
	switch {
	case len(heirs) == 0:
		return ""
	case m.cfg.Choose == nil:
		return heirs[0]
	}
	return m.cfg.Choose(id, heirs)
}

// bestOf returns the first of heirs, or "".
func (m *Machine) bestOf(g *group, pass func(*director) bool) (id string) {
	var best lease.Fitness
	for d := range m.others {
		w := d.word(g.Slot)
		if w != nil && w.Able && pass(d) && (id == "" || cmp.Or(w.ranked().CompareTried(best), cmp.Compare(d.id, id)) < 0) {
			id, best = d.id, w.ranked()
		}
	}
	return id
}

// name announces a move of g, unless heir is "".
func (m *Machine) name(g *group, heir, why string) {
	if heir != "" {
		g.move, g.moveEnd, g.helps = Move{Slots: slot.Of(g.Slot), Heir: heir, Why: why}, m.now+2*m.cfg.Timing.Lease, false
	}
}

// handOver is the owner's part of a planned move, until the heir is ready.
func (m *Machine) handOver(g *group) {
	heir, own := m.director(g.move.Heir), g.Fitness
	if m.applies(leasing.KeepPardon) {
		own = own.Pardoned(g.damped)
	}
	helps := func(d *director) bool {
		w := d.word(g.Slot)
		risky := own.Content && m.apart(d) && m.applies(StayContent) // its table may be frozen
		return w != nil && !w.Untried && w.Fitness.Helps(own) && !risky
	}
	if g.helps && heir != nil && !helps(heir) { // the fault has ended, or has reached the heir too
		g.move = Move{}
	}
	switch {
	case g.move.Heir == "" && own.Class == lease.WitnessClass:
		m.name(g, m.choose(g.Slot, m.heirs(g, anyone)), own.Bounded().Why())
	case g.move.Heir == "" && own.Class != 0 && m.now >= g.retry && !m.awaitsAnswers(g):
		if id := m.choose(g.Slot, m.heirs(g, helps)); id != "" {
			m.name(g, id, own.Bounded().Why())
			g.helps = true
		}
	case g.move.Heir == "":
	case heir != nil && heir.fresh(m.now) && heir.ask.Wants.Has(g.Slot):
		g.phase, g.limit = lease.Leaving, min(g.until, m.now+m.cfg.Timing.Lease) // the heir stays prepared for no longer
		m.cfg.Node.Leave(g.Slot, heir.id, g.limit)
	case m.now >= g.moveEnd:
		g.move, g.retry = Move{}, m.now+min(minRetry<<min(g.failed, 16), maxRetry)
		g.failed++
	}
}

// Left must be called when this node has prepared its heir: see Node.Leave.
func (m *Machine) Left(id slot.ID) { m.finish(id, lease.Leaving) }

// Prepared must be called when this node is ready to serve: see Node.Prepare.
func (m *Machine) Prepared(id slot.ID) { m.finish(id, lease.Preparing) }

func (m *Machine) finish(id slot.ID, p lease.Phase) {
	if g := &m.groups[id]; g.phase == p {
		g.limit = 0
	}
	m.Advance()
}

// heir returns the id of the director that a slot's owner has named, or "". That holds while the owner is heard, and for a
// lease after its release.
func (m *Machine) heir(id slot.ID) string {
	o := &m.owners[id]
	if o.heir == "" {
		return ""
	}
	if d := m.director(o.id); o.gone && m.now < o.until+m.cfg.Timing.Lease || !o.gone && d != nil && d.fresh(m.now) {
		return o.heir
	}
	return ""
}

// named reports whether this node is g's heir.
func (m *Machine) named(g *group) bool { return m.heir(g.Slot) == m.cfg.ID }

// inherit begins the heir's part of a planned move.
func (m *Machine) inherit(g *group) {
	o := &m.owners[g.Slot]
	if o.long {
		m.renewal.NoteInheritance(m.now, o.until-m.now)
	}
	limit := m.cfg.Timing.Lease * 2 / 3
	g.tenure = lease.Tenure{Rise: lease.Handover, Former: m.cfg.Node.Name(o.id), Reason: o.why, Stood: m.now}
	g.phase, g.limit = lease.Preparing, m.now+limit
	m.cfg.Node.Prepare(g.Slot, limit)
}

// prepare ends the phase Preparing when this node is ready, or when there is no reason to wait.
func (m *Machine) prepare(g *group) {
	owner := m.director(m.owners[g.Slot].id)
	switch {
	case !m.named(g):
		g.phase, g.limit = lease.Idle, 0
		m.cfg.Node.Hold(g.Slot, 0)
	case m.now >= g.limit || owner == nil || !owner.ask.Holds.Has(g.Slot):
		g.limit = 0
		m.want(g)
	default:
		m.wake(g.limit)
	}
}
