package leasing

import "time"

// SteadyTime is how long an improvement in fitness must last before it is reported. An unstable
// link then moves the VIPs once rather than repeatedly.
const SteadyTime = 3 * time.Second

// A Rating is a lease.Fitness, with the fields that a Damper reads.
type Rating[F any] struct {
	Fitness F
	Barred  bool
	Settle  time.Duration
}

// A Damper decides which fitness a node reports to the others. It reports a lower fitness at once,
// and a higher fitness after SteadyTime and Settle. The end of a bar is reported at once,
// because probably nobody is serving.
type Damper[F interface{ Fitter(F) bool }] struct {
	told Rating[F]
	last time.Duration // when the fitness was last no better than told

	settling   Rating[F] // the last one with a Settle, which holds even if told was worse at the time
	settlingAt time.Duration
}

// NewDamper returns the Damper of a node that started then. It reports the lowest fitness at first, because the node does
// not know all its faults yet.
func NewDamper[F interface{ Fitter(F) bool }](started time.Duration, lowest F) Damper[F] {
	return Damper[F]{told: Rating[F]{Fitness: lowest}, last: started}
}

// Set takes the current fitness, and returns the one to report.
func (d *Damper[F]) Set(now time.Duration, r Rating[F]) F {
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
