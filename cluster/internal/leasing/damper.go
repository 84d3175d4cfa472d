package leasing

import "time"

// SteadyTime is how long an improvement in fitness must last before it is reported. An unstable
// link then moves the VIPs once rather than repeatedly.
const SteadyTime = 3 * time.Second

// A Rating is a lease.Fitness, with the fields that a Damper reads.
type Rating[F any] struct {
	Fitness F
	Passing F // Fitness, without the checks that pass again but are held back
	Barred  bool
	Settle  time.Duration
}

// A Damper decides which fitness a node reports to the others. It reports a lower fitness at once,
// and a higher fitness after SteadyTime and Settle. The end of a bar is reported at once,
// because probably nobody is serving. See Waive for an owner whose program is dead.
type Damper[F interface{ Fitter(F) bool }] struct {
	Without Rule // set by tests only

	told Rating[F]
	last time.Duration // when the fitness was last no better than told

	settling   Rating[F] // the last one with a Settle, which holds even if told was worse at the time
	settlingAt time.Duration

	current  Rating[F]
	improved time.Duration // when its Passing last rose
	shared   time.Duration // until then the owner may still have a fault that has ended here
	pardoned bool          // the checks that are held back do not count
}

// NewDamper returns the Damper of a node that started then. It reports the lowest fitness at first, because the node does
// not know all its faults yet.
func NewDamper[F interface{ Fitter(F) bool }](started time.Duration, lowest F) Damper[F] {
	return Damper[F]{told: Rating[F]{Fitness: lowest}, current: Rating[F]{Fitness: lowest, Passing: lowest}, last: started}
}

// Set takes the current fitness, and returns the one to report.
func (d *Damper[F]) Set(now time.Duration, r Rating[F]) F {
	if r.Passing.Fitter(d.current.Passing) {
		d.improved = now
		d.shared = max(d.shared, now+d.current.Settle)
	}
	d.current = r
	d.pardoned = d.pardoned && r.Passing.Fitter(r.Fitness)
	if d.pardoned {
		r.Fitness = r.Passing
	}
	settled := func(r Rating[F], since time.Duration) bool { return now-since >= SteadyTime+r.Settle }
	switch {
	case !r.Fitness.Fitter(d.told.Fitness) || d.told.Barred:
		d.told, d.last = r, now
	case !settled(d.told, d.last):
	case r.Fitness.Fitter(d.settling.Fitness) && !settled(d.settling, d.settlingAt):
		d.told, d.last = d.settling, d.settlingAt
	default:
		d.told, d.last = r, now
	}
	if r.Settle > 0 && !r.Barred {
		d.settling, d.settlingAt = r, now
	}
	return d.told.Fitness
}

// Waive answers the plea of an owner whose program has been dead since that time, and returns the fitness to report.
// Damping would only keep the VIPs where they are of no use, so what passes now counts at once. Only a fault that has ended
// since then waits for its Settle: the owner may be about to notice the same repair.
func (d *Damper[F]) Waive(now, since time.Duration) F {
	r := d.current
	if d.Without.Keeps(Pardon) {
		r.Fitness = r.Passing
	}
	mayBeShared := d.improved > since && now < d.shared && d.Without.Keeps(AwaitShared)
	if r.Fitness.Fitter(d.told.Fitness) && !mayBeShared && d.Without.Keeps(HeedPlea) {
		d.told, d.last = r, now
		d.settling = Rating[F]{}
		d.pardoned = r.Fitness.Fitter(d.current.Fitness)
	}
	return d.told.Fitness
}
