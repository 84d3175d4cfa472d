package health

import (
	"sync"
	"time"
)

// A Request asks for news of one target.
type Request struct {
	Target Target
	// Since asks for a Result with the Evidence of a probe that began then or later; zero = none. It must not be in the future.
	Since time.Time
	// Hurry starts that probe now, instead of waiting for the next regular one.
	Hurry bool
	// Pardon forgets the target's falls, so that it needs only Rise successes.
	Pardon bool
}

// Request passes requests to Run. It never blocks. Requests for targets that the newest Work lacks have no effect.
func (p *Prober) Request(list []Request) {
	if len(list) == 0 {
		return
	}

	p.requests.add(list)
	p.wake.Send()
}

// requests holds at most one Request for each target, until the loop takes it.
type requests struct {
	mu   sync.Mutex
	open map[Target]Request
}

func (r *requests) add(list []Request) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.open == nil {
		r.open = map[Target]Request{}
	}
	for _, one := range list {
		r.open[one.Target] = one.with(r.open[one.Target])
	}
}

func (r *requests) take() map[Target]Request {
	r.mu.Lock()
	defer r.mu.Unlock()

	open := r.open
	r.open = nil
	return open
}

// with returns a request that fulfils both r and o.
func (r Request) with(o Request) Request {
	if o.Since.After(r.Since) {
		r.Since = o.Since
	}
	r.Hurry = r.Hurry || o.Hurry
	r.Pardon = r.Pardon || o.Pardon
	return r
}

// request notes r, and answers it at once if the newest probe is new enough.
func (l *loop) request(r Request) {
	p := l.probes[r.Target]
	if p == nil || p.gone {
		return
	}

	if r.Pardon {
		p.counter.falls = nil
	}
	if r.Since.IsZero() || !l.work.Evidence {
		return
	}

	p.request = r.with(p.request)
	switch {
	case p.answersRequest():
		p.request = Request{}
		l.publishEvidence(p, p.evidence)
	case p.busy:
		l.announce(p)
	case p.index >= 0:
		l.idle.remove(p)
		l.idle.add(p, l.hurried(p, p.at, l.now()))
	}
}

// answersRequest reports whether the newest outcome of p is what a request is waiting for.
func (p *probe) answersRequest() bool {
	return !p.request.Since.IsZero() && !p.evidence.Began.Before(p.request.Since)
}

// hurried returns the start of a probe that is otherwise due at that time.
func (l *loop) hurried(p *probe, at, now time.Duration) time.Duration {
	if !l.owesHurry(p) {
		return at
	}
	return min(at, max(now, p.began+minGap))
}

// owesHurry reports whether a request wants a probe of p that has not begun yet. Retries keep their distance,
// or the target would fall sooner than its check allows.
func (l *loop) owesHurry(p *probe) bool {
	return p.request.Hurry && !p.counter.suspicious() && l.epoch.Add(p.began).Before(p.request.Since)
}

// announce publishes that a request is waiting for the running probe of a failing target, whose timeout may be far away.
func (l *loop) announce(p *probe) {
	began := l.epoch.Add(p.began)
	isRunning := began.After(p.evidence.Began)
	isRequested := !p.request.Since.IsZero() && !began.Before(p.request.Since)
	if p.counter.passing || !isRunning || !isRequested {
		return
	}

	e := p.evidence
	e.Awaited = began
	l.publishEvidence(p, e)
}

// publishEvidence repeats the result of p with e, unless the caller wants only a confirmed one; see Work.Again.
func (l *loop) publishEvidence(p *probe, e Evidence) {
	if p.result == nil || p.repeats {
		return
	}

	result := *p.result
	result.Evidence = e
	l.publish(p, result)
}
