package director

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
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
	return !f.Optional && !f.Unwanted && (f.Code == fault.TrackedProcess || f.Code == fault.TrackedCheck || follows)
}

// unstarted reports whether f is about a program that follows the VIPs, and has not come up.
func unstarted(f fault.Fault) bool { return f.OwnerOnly && !f.Worked && ofProgram(f) }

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
	passes := func(f fault.Fault) bool { return f.HeldBack }
	dead := slices.ContainsFunc(faults, func(f fault.Fault) bool { return ofProgram(f) && !f.HeldBack })
	hurry := t.deaths.note(h.now, h.active, dead)
	for i := range faults {
		faults[i].Final = faults[i].Final && hurry
	}
	counts := func(f fault.Fault) bool { return f.Class(h.now, h.active) != 0 }
	f := h.fitnessWith(faults)
	f.Content = f.Class != 0 && !slices.ContainsFunc(faults, func(o fault.Fault) bool { return !o.OnlyRanks() && counts(o) })
	f.Dead = dead && hurry
	f.Unstarted = h.active && slices.ContainsFunc(faults, func(o fault.Fault) bool { return unstarted(o) && counts(o) })
	if slices.ContainsFunc(faults, passes) {
		f.Passing = new(h.fitnessWith(slices.DeleteFunc(slices.Clone(faults), passes)))
	}
	f.Failed, f.Fresh = t.judge(h, faults)
	return f
}
