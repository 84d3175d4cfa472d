package track

import "time"

// restartTime is the longest outage that may be a restart. It covers the time for which the active
// director ignores a missing process. A process that ends again within this time is crashing, and its
// outages add up.
const restartTime = 500 * time.Millisecond

// A verdict decides from looks at a process, unit or file whether it fails. The first look counts at once.
type verdict struct {
	object   Object
	failing  bool
	since    time.Time     // of the last change; zero before the first look
	contrary int           // consecutive looks that contradict failing
	earlier  time.Duration // sum of the outages shortly before this one
}

// count adds a look, and reports whether the verdict agrees with it. A final failure needs no repetition.
func (v *verdict) count(bad, final bool, now time.Time) bool {
	need := v.object.Check.Rise
	switch {
	case v.since.IsZero():
		need = 1
	case bad == v.failing:
		v.contrary = 0
		return true
	case bad && !final:
		need = v.object.Check.Fall
	case final, v.restarting(now):
		need = 1
	}
	if v.contrary++; v.contrary < need {
		return false
	}
	if v.failing {
		v.earlier = v.outage(now)
	} else if now.Sub(v.since) > restartTime {
		v.earlier = 0
	}
	v.failing, v.since, v.contrary = bad, now, 0
	return true
}

// outage returns how long a failing object has been failing.
func (v *verdict) outage(now time.Time) time.Duration { return v.earlier + now.Sub(v.since) }

// restarting reports whether the failure may still turn out to be a quick restart.
func (v *verdict) restarting(now time.Time) bool {
	return v.failing && v.object.instant() && v.outage(now) < restartTime
}
