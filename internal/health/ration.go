package health

import "time"

const (
	// minGap is the least time between the start of a probe and that of a hurried one. An early probe that the ration
	// has refused waits as long.
	minGap = 100 * time.Millisecond

	// earlyShare is the rate of early probes, as a part of the regular rate. It leaves room for the standbys' probes and
	// for second opinions within twice the regular rate.
	earlyShare = 0.3
	// A small table gets at least these rates, which it hardly reaches.
	minEarlyRate  = 100.0 // a second
	minEarlyBurst = 25.0
)

// A ration limits the probes that start before their regular time: retries, and hurried ones. Otherwise a common
// failure would multiply the load on servers that are in trouble already.
type ration struct {
	rate float64 // early probes a second
	owed float64 // early probes that the time until counted has not paid for
	// counted is when owed was brought up to date.
	counted time.Duration
}

// setRegular gives r the number of regular probes a second at the full pace, and Work.Pace.
func (r *ration) setRegular(rate float64, pace int) {
	r.rate = max(rate*earlyShare, minEarlyRate) / float64(pace)
}

// allows reports whether an early probe may start now, and counts it if so. Retries leave a reserve for the hurried
// probes, because one of those decides on many servers.
func (r *ration) allows(hurried bool, now time.Duration) bool {
	r.owed = max(r.owed-r.rate*(now-r.counted).Seconds(), 0)
	r.counted = now

	burst := max(r.rate*minGap.Seconds(), minEarlyBurst)
	if hurried {
		burst *= 1.5
	}
	if r.owed+1 > burst {
		return false
	}

	r.owed++
	return true
}

// refund takes back a hurried probe that has passed, and the retry of the failing server for which it was hurried.
func (r *ration) refund() { r.owed = max(r.owed-2, 0) }

// postpones reports whether the due probe p must wait, and if so puts it back into the queue.
func (l *loop) postpones(p *probe, now time.Duration) bool {
	// A database's switchover makes its applications fail together, and must not wait for them.
	early := now < p.unrationed && !l.work.Undamped[p.target]
	hurried := l.owesHurry(p)
	if early && !l.ration.allows(hurried, now) {
		p.postponed = true
		l.idle.add(p, min(now+minGap, p.unrationed))
		return true
	}

	p.refundable = early && hurried
	return false
}
