package director

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/track"
)

const (
	// hastyDeaths is how often in a row an owner hurries the move when its program dies. A rolling restart needs one.
	hastyDeaths = 3
	// soundTime is for how long the program must work on the owner to end such a row.
	soundTime = 3 * time.Second
)

// ofProgram reports whether f says that a program fails which the clients need. A file or a gateway says nothing about that,
// unless it stands for a program that follows the VIPs.
func ofProgram(f fault.Fault) bool {
	follows := f.OwnerOnly && f.Code == fault.TrackedFile
	return !f.Optional && (f.Code == fault.TrackedProcess || f.Code == fault.TrackedCheck || follows)
}

// unstarted reports whether f is about a program that follows the VIPs, and has not come up.
func unstarted(f fault.Fault) bool { return f.OwnerOnly && !f.Worked && ofProgram(f) }

// heldBack returns those of faults whose checks pass again, but are held back.
func (d *Director) heldBack(faults []fault.Fault) (list []fault.Fault) {
	damped := func(f fault.Fault) bool { return f.Code == fault.TrackedCheck || f.Code == fault.TrackedGateway }
	if !slices.ContainsFunc(faults, damped) {
		return nil
	}
	states := d.tracker.States(d.cfg.Cluster.Address)
	for _, f := range faults {
		if damped(f) && slices.ContainsFunc(states, func(s track.State) bool { return s.HeldBack == f.Message }) {
			list = append(list, f)
		}
	}
	return list
}

// deaths counts how often the owner's program has died without having worked for long. If it dies wherever the VIPs go, hasty
// moves would only make them circle. It does no I/O and reads no clock.
type deaths struct {
	count int
	dead  bool
	last  time.Time // when it was last dead on this owner
	works time.Time // since when it has worked on this owner; zero: it does not
}

// note takes the present state, and reports whether the owner may hurry.
func (d *deaths) note(now time.Time, active, dead bool) (hurry bool) {
	sound := !d.works.IsZero() && now.Sub(d.works) >= soundTime
	if sound || now.Sub(d.last) >= retryPause {
		d.count = 0
	}
	switch {
	case !active:
		d.works = time.Time{}
	case dead:
		if !d.dead {
			d.count++
		}
		d.last = now
		d.works = time.Time{}
	case d.works.IsZero():
		d.works = now
	}
	d.dead = active && dead
	return d.count <= hastyDeaths
}

// rank returns the fitness of a director with its activeFaults, of which it may modify the elements.
func (t *trial) rank(h *eligibility, faults []fault.Fault) cluster.Fitness {
	passes := func(f fault.Fault) bool {
		return slices.ContainsFunc(h.heldBack, func(o fault.Fault) bool { return keyOf(o) == keyOf(f) })
	}
	dead := slices.IndexFunc(faults, func(f fault.Fault) bool { return ofProgram(f) && !passes(f) })
	hurry := t.deaths.note(h.now, h.active, dead >= 0)
	for i := range faults {
		faults[i].Final = faults[i].Final && hurry
	}
	counts := func(f fault.Fault) bool { return f.Class(h.now, h.active) != 0 }
	f := h.fitnessWith(faults)
	f.Content = f.Class != 0 && !slices.ContainsFunc(faults, func(o fault.Fault) bool { return !o.OnlyRanks() && counts(o) })
	f.Dead = dead >= 0 && hurry
	if f.Dead && !counts(faults[dead]) { // a group whose reasons are the same counts as unchanged
		f.Reasons = append(f.Reasons, sentence(faults[dead]))
	}
	f.Unstarted = h.active && slices.ContainsFunc(faults, func(o fault.Fault) bool { return unstarted(o) && counts(o) })
	if slices.ContainsFunc(faults, passes) {
		f.Passing = new(h.fitnessWith(slices.DeleteFunc(slices.Clone(faults), passes)))
	}
	f.Failed, f.Fresh = t.judge(h, faults)
	return f
}
