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

// atStep returns the part of share that a destination gets at a step from 0 to steps, rounded up.
func atStep(share int8, step int) int8 {
	return int8((int(share)*(firstStep+step*stepSize) + 99) / 100)
}

// stepOf returns the last step at which a destination gets no more than part of its share, or else the first one.
func stepOf(part, share int8) int {
	step := steps
	for step > 0 && atStep(share, step) > part {
		step--
	}
	return step
}

// ramp returns the share that the destination d gets at the time now if its checks allow share. resting means that it
// is drained or weightless. healthy is the number of healthy destinations of its service, excluding backups.
//
// A destination starts slowly whenever it begins to get connections in a running service. A slow
// start is pointless without other destinations to take the connections. It would do harm after a
// failure or a drain of all destinations: the first one to come back would carry the entire load for the whole
// slow start of the others.
func (s *service) ramp(one *server, d ipvs.Destination, resting bool, share int8, healthy int, now time.Time) int8 {
	length := s.source.Health.SlowStart.Duration()
	afterOutage := !s.reopened.IsZero() && now.Sub(s.reopened) < length
	recovered := one.share == 0 && !one.starting && !one.presumed
	released := one.aside
	one.aside = resting || d.Backup
	one.starting = one.starting && slices.ContainsFunc(one.slots, func(c slot) bool { return c.target.answer == nil })
	ramps := length > 0 && share > 0 && !d.Backup && len(one.slots) > 0
	switch {
	case !ramps:
		one.endRamp()
		return share
	case one.adopted > 0 && one.starting:
		// Until the first results, share is the log's, which already includes the slow start.
		return share
	case resting:
		// Kernels apply an undrain before the next verdict, so the first step must be in place by then.
		one.endRamp()
		return atStep(share, 0)
	case (recovered || released) && !afterOutage:
		one.returned = now
	case one.adopted > 0:
		one.returned = now.Add(-length * time.Duration(stepOf(one.adopted, share)) / steps)
	}
	one.adopted = 0
	over := one.returned.IsZero() || now.Sub(one.returned) >= length
	if over || healthy <= 1 {
		one.endRamp()
		return share
	}
	step := int(max(now.Sub(one.returned), 0) * steps / length)
	s.decideAgain(one.returned.Add(length * time.Duration(step+1) / steps))
	return atStep(share, step)
}

func (v *server) endRamp() { v.returned, v.adopted = time.Time{}, 0 }
