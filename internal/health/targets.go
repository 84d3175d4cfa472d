package health

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health/pinged"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// apply makes the loop probe the targets of work, and no others.
func (l *loop) apply(work Work) {
	work.Pace = max(work.Pace, 1)
	paced, again := work.Pace != l.work.Pace, work.Again != l.work.Again
	l.work = work
	old := l.definitions
	l.definitions = map[string]*definition{}
	now := l.now()
	l.round++
	var rate float64 // regular probes a second
	for _, target := range work.Targets {
		def := l.definitions[target.Check]
		if def == nil {
			check, found := work.Checks.Find(target.Check)
			if !found {
				continue
			}
			def = l.prober.redefine(old[target.Check], check)
			l.definitions[target.Check] = def
		}
		p := l.probes[target]
		if p == nil {
			p = l.add(target, def, now)
		} else if p.def != def || p.gone || paced {
			l.change(p, def, now)
		}
		p.repeats, p.round = p.repeats || again, l.round
		rate += 1 / time.Duration(def.check.Interval).Seconds()
	}
	l.ration.setRegular(rate, work.Pace)
	for _, p := range l.probes {
		if p.round != l.round && !p.gone {
			l.remove(p)
		}
	}
}

func (l *loop) add(target Target, def *definition, now time.Duration) *probe {
	p := &probe{target: target, def: def, phase: phaseOf(target, l.prober.config.Seed), index: -1}
	l.probes[target] = p
	l.release(p, l.soon(p, now))
	return p
}

// change gives p a different definition or pace.
func (l *loop) change(p *probe, def *definition, now time.Duration) {
	if p.def.version != def.version {
		p.counter = counter{decided: p.counter.decided, passing: p.counter.passing}
		p.undamped = p.counter
		p.latest = Outcome{}
	} else if p.def != def && p.result != nil && p.result.Check == p.def.given {
		result := *p.result
		result.Check = def.given
		l.publish(p, result)
	}
	p.def, p.gone = def, false
	if p.busy {
		return
	}
	at := l.soon(p, now)
	if p.index >= 0 {
		at = min(at, p.at) // however often the work changes, the probe starts
		l.idle.remove(p)
	}
	l.release(p, at)
}

func (l *loop) remove(p *probe) {
	l.forget(p)
	if p.gone = true; p.busy {
		return
	}
	if p.index >= 0 {
		l.idle.remove(p)
	}
	delete(l.probes, p.target)
}

// forget withdraws the result of p.
func (l *loop) forget(p *probe) {
	p.counter, p.undamped, p.result, p.missing = counter{}, counter{}, nil, ""
	p.latest = Outcome{}
	p.evidence, p.request = Evidence{}, Request{}
	l.prober.results.drop(p.target)
}

// rests reports whether probes with this definition are suspended at the current pace.
func (l *loop) rests(def *definition) bool { return def.check.Exec != nil && l.work.Pace > 1 }

// stretched returns an interval, which is longer while this host is overloaded.
func (l *loop) stretched(interval ipvs.Duration) time.Duration {
	return time.Duration(float64(interval) * l.load.stretch)
}

// period returns the time between two probes. Targets that fail are probed at the full pace: a standby
// that becomes active must not treat a recovered server as down. So are hosts that have yet to answer a ping: one
// that starts and then dies with the active director must be known.
func (l *loop) period(p *probe) time.Duration {
	pace := l.work.Pace
	if p.counter.decided && !p.counter.passing || p.def.passesSilence() && l.prober.config.Pinged.Of(p.host()) == pinged.Presumed {
		pace = 1
	}
	return l.stretched(p.def.check.Interval) * time.Duration(pace)
}

func (l *loop) thresholds(p *probe) thresholds {
	if l.work.Undamped[p.target] {
		return thresholds{p.def.check.Rise, p.def.check.Fall, maxDamping} // at this interval, Rise is the limit
	}
	return thresholds{p.def.check.Rise, p.def.check.Fall, l.period(p)}
}

// soon returns the first start of a probe that is new or changed.
func (l *loop) soon(p *probe, now time.Duration) time.Duration {
	p.regular = firstStart(p.phase, min(l.period(p), firstWithin), now)
	p.unrationed = p.regular
	return p.regular
}

// next returns the start after an attempt that has ended. Retries and hurried probes do not move the regular starts.
func (l *loop) next(p *probe, now time.Duration) time.Duration {
	period, postponed := l.period(p), p.postponed
	p.postponed = false

	if p.counter.suspicious() && p.missing == "" {
		p.unrationed = p.began + period
		return max(now, p.began+l.stretched(p.def.check.Retry))
	}

	p.regular = l.nextRegular(p, period, now)

	// A probe that the ration has postponed may have taken the place of this one.
	p.unrationed = p.regular
	if postponed {
		p.unrationed = max(p.regular, p.began+period*3/4)
	}
	return max(now, p.regular)
}

// nextRegular returns the regular start that follows an attempt. A changed period moves the starts gradually, so that the
// probes of all targets stay spread.
func (l *loop) nextRegular(p *probe, period, now time.Duration) time.Duration {
	// After a first failure that has taken long, a request must not have to wait for a second one.
	earliest := p.began + 1
	if p.evidence.Failed && p.evidence.FailingSince.Equal(l.epoch.Add(now)) {
		earliest = now + period/2
	}

	switch {
	case p.regular <= p.began:
		return firstStart(p.phase, period, max(p.regular+period*3/4, earliest))
	case p.regular > now+2*period: // the period has shrunk during a hurried probe
		return firstStart(p.phase, period, now)
	}
	return p.regular
}
