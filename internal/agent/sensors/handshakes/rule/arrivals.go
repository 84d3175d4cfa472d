package rule

import (
	"slices"
	"time"
)

const (
	maxTicks = 128
	// minWelcomed is the number of newcomers that give a rate.
	minWelcomed = 4
	// maxPause is the number of their usual gaps after which a rate no longer holds.
	maxPause = 6
)

// arrivals are the newcomers of a port over time.
type arrivals struct {
	ticks []tick
	// watched is Observation.Watched at the time now.
	now     time.Time
	watched time.Duration
	// welcomed is the last newcomer that was served, and inherited their rate on an earlier owner.
	welcomed  time.Time
	inherited float64
}

// A tick has the newcomers of one observation. Only those that were served are counted in full, and not by sample.
type tick struct {
	watched        time.Duration
	served, failed int32
}

// rates are newcomers a second.
type rates struct{ served, failed float64 }

func (a *arrivals) add(o Observation, served, failed int) {
	a.now = o.Now
	a.watched = o.Watched
	if served > 0 {
		a.welcomed = o.Now
	}
	if served+failed > 0 {
		a.ticks = appendLast(a.ticks, tick{o.Watched, int32(served), int32(failed)}, maxTicks)
	}
}

// dropFailures keeps those of an outage from looking usual.
func (a *arrivals) dropFailures() {
	a.ticks = slices.DeleteFunc(a.ticks, func(t tick) bool { return t.served == 0 })
	for i := range a.ticks {
		a.ticks[i].failed = 0
	}
}

// around returns the rates just before a moment, and how many were served after it.
func (a *arrivals) around(moment time.Time) (usual rates, later float64) {
	// The tick of the moment's own second may be mostly older than it.
	then := a.watched - a.now.Sub(moment) + sampleGap
	var served, failed float64
	var welcomes []tick
	for _, t := range a.ticks {
		if t.watched > then {
			later += float64(t.served)
			continue
		}
		served += float64(t.served)
		failed += float64(t.failed)
		if t.served > 0 {
			welcomes = append(welcomes, t)
		}
	}

	if served < minWelcomed || len(welcomes) < 2 {
		if moment.Sub(a.welcomed) < Lapse {
			usual.served = a.inherited
		}
		return usual, later
	}

	// The first few clients of a port are all new, and their rate ends with them.
	first, last := welcomes[0], welcomes[len(welcomes)-1]
	rate := (served - float64(first.served)) / (last.watched - first.watched).Seconds()
	if pause := then - last.watched - Patience; pause.Seconds()*min(rate, 1) > maxPause {
		return rates{}, later
	}
	return rates{rate, failed / (then - a.ticks[0].watched).Seconds()}, later
}
