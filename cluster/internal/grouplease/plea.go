package grouplease

import (
	"cmp"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// plead decides whether this node pleads for g: it is the owner, its program is dead, and no other director says that it is fit.
func (m *Machine) plead(g *group) {
	if !g.Fitness.Dead || g.phase != lease.Held || m.hasFitHeir(g) {
		g.pleads = 0
		return
	}
	g.pleads = cmp.Or(g.pleads, m.now)
}

func (m *Machine) hasFitHeir(g *group) bool {
	fit := func(d *director) bool { return d.word(g.Slot).Fitness.Expected().Class == 0 }
	return m.bestOf(g, fit) != "" && m.applies(leasing.PreferSteady)
}

// awaitsAnswers reports whether a fit director may be about to answer this node's plea.
func (m *Machine) awaitsAnswers(g *group) bool {
	if g.pleads == 0 || !m.applies(leasing.AwaitAnswers) {
		return false
	}
	end := g.pleads + m.cfg.Timing.Interval()/2
	m.wake(end)
	return m.now < end
}

// hearPlea answers the plea of g's owner.
func (m *Machine) hearPlea(g *group) {
	d := m.director(m.owners[g.Slot].id)
	if d == nil || d.id == m.cfg.ID || !d.fresh(m.now) {
		g.heardPlea = 0
		return
	}
	if move := d.move(g.Slot); move.Slots == 0 || move.Heir != "" {
		g.heardPlea = 0
		return
	}
	g.heardPlea = cmp.Or(g.heardPlea, m.now)
	g.damped = g.damper.Waive(m.now, g.heardPlea)
}
