package lease

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
)

// A damper has a node's fitness, and the one that it reports to the others.
type damper struct {
	seen      bool
	now, told Fitness
	rule      leasing.Damper[Fitness]
	without   rule

	plea     time.Duration // when this node first heard the leader's present plea; 0: there is none
	pleaTerm uint64
}

// set sets the current fitness, and reports whether its rank has changed.
func (d *damper) set(now time.Duration, f Fitness) (changed bool) {
	if !d.seen {
		d.rule = leasing.NewDamper(now, Fitness{Class: MaxClass})
		d.rule.Without = d.without
	}
	d.told = d.rule.Set(now, leasing.Rating[Fitness]{Fitness: f, Passing: f.Undamped(), Barred: f.Barred, Settle: f.Settle})
	d.told.Preference = f.Preference
	if d.without.Keeps(leasing.KeepPardon) {
		f = f.Pardoned(d.told)
	}
	changed = d.seen && f.compareFaults(d.now) != 0
	d.seen = true
	d.now = f
	return changed
}

// hear notes whether the leader of term pleads, and answers the plea.
func (d *damper) hear(now time.Duration, term uint64, pleads bool) {
	if !pleads || !d.seen {
		d.plea = 0
		return
	}
	if d.plea == 0 || d.pleaTerm != term {
		d.plea, d.pleaTerm = now, term
	}
	d.told = d.rule.Waive(now, d.plea)
	d.told.Preference = d.now.Preference
}

// plead adds the leader to the fitness that it sends, if its program is dead and no other director reports that it is fit.
func (c *core) plead(others map[string]Fitness) {
	if !c.fitness.now.Dead {
		return
	}
	for _, f := range others {
		if f.Class == 0 && c.promise.applies(leasing.PreferSteady) {
			return
		}
	}
	others[c.cfg.ID] = Fitness{Class: MaxClass}
}
