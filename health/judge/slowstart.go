package judge

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A slow start begins with 10 % of the share. Each of ten steps adds 9 %.
const (
	firstStep = 10
	steps     = 10
	stepSize  = (100 - firstStep) / steps
)

// ramp returns the share that the destination d gets at the time now if its checks allow share.
// healthy is the number of healthy destinations of its service, excluding backups.
//
// A destination starts slowly when it comes back, and when it is added to a running service. A slow
// start is pointless without other destinations to take the connections. It would do harm after a
// failure of all destinations: the first one to come back would carry the entire load for the whole
// slow start of the others.
func (s *service) ramp(one *server, d ipvs.Destination, share int8, healthy int, now time.Time) int8 {
	length := s.source.Health.SlowStart.Duration()
	began := one.share == 0 && share > 0 && !one.starting && !one.presumed && len(one.slots) > 0 &&
		(s.reopened.IsZero() || now.Sub(s.reopened) >= length)
	one.starting = one.starting && slices.ContainsFunc(one.slots, func(c slot) bool { return c.target.answer == nil })
	if began {
		one.returned = now
	}
	if one.returned.IsZero() {
		return share
	}
	step := steps
	if length > 0 && share > 0 && healthy > 1 && !d.Backup && len(one.slots) > 0 {
		step = int(max(now.Sub(one.returned), 0) * steps / length)
	}
	if step >= steps {
		one.returned = time.Time{}
		return share
	}
	if next := one.returned.Add(length * time.Duration(step+1) / steps); s.nextStep.IsZero() || next.Before(s.nextStep) {
		s.nextStep = next
	}
	return int8((int(share)*(firstStep+step*stepSize) + 99) / 100)
}
