package judge

import (
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// FindDead says whether verdicts may call a destination dead; see ipvs.Share.Dead. At first they may not. All directors
// must remove such a server together, so allow it only if they all understand that verdict.
func (j *Judge) FindDead(allowed bool, now time.Time) {
	if allowed == j.findsDead {
		return
	}
	j.findsDead = allowed
	j.decide(slices.Collect(maps.Values(j.services)), now)
}

// noteFailure keeps failingSince up to date. The lack of a first result is no failure.
func (v *server) noteFailure(now time.Time) {
	switch {
	case v.checked() != 0:
		v.failingSince = time.Time{}
	case v.failingSince.IsZero():
		v.failingSince = now
	}
}

// dead reports whether a drained or weightless destination has failed for long enough to be removed. It is false where
// that has no effect, because the first such verdict raises the cluster's feature level.
func (s *service) dead(one *server, now time.Time) bool {
	if one.failingSince.IsZero() || !s.source.RemovesDead() {
		return false
	}
	if due := one.failingSince.Add(ipvs.DeadAfter); now.Before(due) {
		s.decideAgain(due)
		return false
	}
	return true
}
