package reconcile

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// schedule holds the times of the next scan and the next check of the sync daemons.
type schedule struct {
	nextScan           time.Time // zero before the first round
	nextDaemonCheck    time.Time // zero = at the next scan
	earliestRescan     time.Time // earliest start of an urgent scan
	failedScans        int       // consecutive scans whose repair was incomplete
	failedDaemonChecks int       // consecutive checks that left the sync daemons not as desired
}

// next returns the time of the next round.
func (s *schedule) nextRound() time.Time {
	switch {
	case s.nextScan.IsZero():
		return time.Now().Add(time.Hour) // nothing is due before the first Set
	case !s.nextDaemonCheck.IsZero() && s.nextDaemonCheck.Before(s.nextScan):
		return s.nextDaemonCheck
	}
	return s.nextScan
}

// planScan schedules the next scan after one that took the given time. After repeated failures it
// delays even urgent scans, so that they do not follow each other without a pause.
func (s *schedule) planScan(failed bool, interval, took time.Duration, jitter func(time.Duration) time.Duration) {
	wait := max(interval, scanPauseFactor*took)
	interval = wait
	s.failedScans++
	if failed {
		wait = backoff(s.failedScans, interval)
	} else {
		s.failedScans = 0
	}
	s.nextScan = time.Now().Add(jitter(wait))
	s.earliestRescan = time.Now().Add(time.Duration(min(max(s.failedScans-1, 0), scanRestFactor)) * took)
}

// planDaemonCheck schedules the next check of the sync daemons.
func (s *schedule) planDaemonCheck(status syncd.Status, interval time.Duration, jitter func(time.Duration) time.Duration) {
	s.nextDaemonCheck = status.Again
	if status.Err == nil {
		s.failedDaemonChecks = 0
		return
	}
	s.failedDaemonChecks++
	retry := time.Now().Add(jitter(backoff(s.failedDaemonChecks, interval)))
	if s.nextDaemonCheck.IsZero() || retry.Before(s.nextDaemonCheck) {
		s.nextDaemonCheck = retry
	}
}

// backoff returns the delay after n consecutive failures: 100 ms, doubled each time, at most 1 min
// or limit.
func backoff(n int, limit time.Duration) time.Duration {
	return min(100*time.Millisecond<<min(n-1, 10), time.Minute, limit)
}
