package health

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/health/pinged"
)

// probe is the state of one target.
type probe struct {
	target  Target
	def     *definition
	phase   uint64
	counter counter
	// undamped counts only for Config.Attempted.
	undamped counter

	index      int           // in a queue; -1 = in none
	at         time.Duration // in loop.idle: the next start; in loop.connecting: the timeout
	regular    time.Duration // the last or next start that is neither a retry nor hurried
	began      time.Duration // start of the newest attempt
	unrationed time.Duration // a start before this time is early; see ration
	postponed  bool          // the ration has refused the newest attempt at first
	refundable bool          // the newest attempt was hurried and early
	busy       bool          // an attempt is running or waiting at its gate
	gone       bool          // removed while busy
	round      uint64        // of the last apply that had the target
	asked      *definition   // of the newest attempt

	result  *Result // published; nil = none
	repeats bool    // publish the next result even if it is the same; see Work.Again
	missing string  // why the newest attempt had no result, and the remedy
	latest  Outcome // zero: none

	evidence Evidence // may be newer than that of result
	request  Request  // not answered yet; zero = none

	fd       int32 // while the connector has it
	sockaddr unix.Sockaddr
	connects netip.AddrPort // of sockaddr
}

func (p *probe) host() pinged.Host { return pinged.HostOf(&p.def.check, p.target.Address.Addr()) }

// loop schedules the probes and counts their outcomes. All its state belongs to the goroutine of
// Run, except for answers.
type loop struct {
	prober      *Prober
	epoch       time.Time
	work        Work
	round       uint64 // number of calls of apply
	definitions map[string]*definition
	probes      map[Target]*probe
	idle        queue // probes waiting for their next start
	connecting  queue // probes that the connector has, by their timeouts
	connector   *connector
	load        load
	ration      ration
	behind      bool          // more probes are due than a turn starts
	lag         time.Duration // how late the timers of this process, or the starts behind a backlog, are at the moment
	ended       uint64

	connections, questions, commands gate

	pings   pings
	group   sync.WaitGroup // of goroutines with questions
	answers struct {
		sync.Mutex
		new []answer
	}
}

// answer is the outcome of a question.
type answer struct {
	probe *probe
	grant grant
	err   error
	// connected means that the server has accepted a TCP connection.
	connected bool
}

// gate limits how many attempts of one kind run at once. The others wait in order: they are
// late, but have not failed.
type gate struct {
	limit, running int
	waiting        []*probe
}

const (
	maxQuestions = 4096
	maxCommands  = 64
	// maxSteps is the maximum number of times that a question waits for its server.
	maxSteps = 8
	// maxStarts limits the starts per turn, so that answers never wait for long.
	maxStarts = 500
	// maxPoll is the longest time between two polls of open connections. The kernel sends its
	// delayed ACK after 40 ms at the earliest.
	maxPoll = 4 * slot
)

func newLoop(p *Prober) (*loop, error) {
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err != nil {
		return nil, err
	}
	c, err := newConnector()
	if err != nil {
		return nil, err
	}
	most := int(min(files.Cur, 1<<20))
	return &loop{
		prober: p, epoch: time.Now(), connector: c, load: load{stretch: 1},
		definitions: map[string]*definition{}, probes: map[Target]*probe{},
		// Together at most 80 % of the descriptors; hangUpLimit adds 5 %.
		connections: gate{limit: most / 2},
		questions:   gate{limit: max(1, min(maxQuestions, most/4))},
		commands:    gate{limit: max(1, min(maxCommands, most/20))},
	}, nil
}

// close waits for all questions. Their context must be done.
func (l *loop) close() {
	l.group.Wait()
	l.pings.close()
	l.connector.close()
}

func (l *loop) now() time.Duration { return time.Since(l.epoch) }

func (l *loop) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		next := l.nextTurn()
		timer.Reset(next - l.now())
		select {
		case <-ctx.Done():
			return
		case <-l.prober.wake:
		case query := <-l.prober.queries:
			query(l)
		case <-timer.C:
			l.lag = max(l.now()-next, l.lag*9/10)
		}
		l.turn(ctx)
	}
}

// nextTurn returns the beginning of the slot in which there is something to do.
func (l *loop) nextTurn() time.Duration {
	now := l.now()
	if l.behind {
		return now
	}
	next := now + time.Hour
	if len(l.idle) > 0 {
		next = min(next, l.idle[0].at)
	}
	if len(l.connecting) > 0 {
		next = min(next, l.connecting[0].at, now+maxPoll)
	}
	return max(next, now).Truncate(slot) + slot
}

func (l *loop) turn(ctx context.Context) {
	// Requests are taken first, so that the work is at least as new as they are.
	requests := l.prober.requests.take()
	if work := l.prober.work.Swap(nil); work != nil {
		l.apply(*work)
	}
	for _, r := range requests {
		l.request(r)
	}

	// A server that has answered has not timed out, however late this turn is. So the clock is
	// read first, and answers come before timeouts.
	now := l.now()
	l.connector.poll(func(p *probe, err error) {
		l.connecting.remove(p)
		l.finish(answer{probe: p, grant: full, err: err})
	})
	l.answers.Lock()
	answers := l.answers.new
	l.answers.new = nil
	l.answers.Unlock()
	for _, a := range answers {
		l.finish(a)
	}
	for p := l.connecting.due(now); p != nil; p = l.connecting.due(now) {
		l.connector.abort(p)
		l.finish(answer{probe: p, err: context.DeadlineExceeded})
	}
	l.behind = true
	for range maxStarts {
		if l.prober.backlog.full() { // it wakes the loop when it has shrunk
			if l.behind = false; len(l.idle) > 0 {
				l.lag = max(l.lag, now-l.idle[0].at)
			}
			break
		}
		p := l.idle.due(l.now())
		if p == nil {
			l.behind = false
			break
		}
		if !l.postpones(p, l.now()) {
			l.start(ctx, p)
		}
	}
	l.prober.status.Store(&Status{
		Targets: len(l.probes), Probes: l.ended, Stretch: l.load.stretch,
		Waiting: len(l.connections.waiting) + len(l.questions.waiting) + len(l.commands.waiting),
	})
}

func (l *loop) gateOf(d *definition) *gate {
	switch {
	case d.halfOpen:
		return &l.connections
	case d.check.Exec != nil:
		return &l.commands
	}
	return &l.questions
}

func (l *loop) start(ctx context.Context, p *probe) {
	p.busy = true
	g := l.gateOf(p.def)
	if g.running >= g.limit {
		g.waiting = append(g.waiting, p)
		return
	}
	g.running++
	p.asked, p.began = p.def, l.now()
	l.load.started(p.at, p.began, l.period(p))
	l.announce(p)
	timeout := time.Duration(p.def.check.Timeout)
	if def, began, lag := p.def, p.began, l.lag; !def.halfOpen {
		l.prober.backlog.add()
		l.group.Go(func() {
			l.prober.backlog.remove()
			// A question takes several steps, and each will be as late as this one.
			patience := min(maxSteps*max(lag, l.now()-began), timeout)
			a := &attempt{target: p.target, pings: &l.pings}
			defer l.prober.hangUp(ctx, a, &def.check)
			err := l.prober.ask(ctx, def, a, timeout+patience)
			l.answers.Lock()
			l.answers.new = append(l.answers.new, answer{p, a.grant, err, a.conn != nil})
			l.answers.Unlock()
			l.prober.wake.Send()
		})
		return
	}
	r, err := l.prober.routeOf(&p.def.check, p.target)
	if err == nil {
		err = l.connector.connect(p, &r)
	}
	if err != nil {
		l.finish(answer{probe: p, err: err})
		return
	}
	l.connecting.add(p, p.began+timeout)
}

// finish counts the outcome of an attempt and schedules the next one.
func (l *loop) finish(a answer) {
	p := a.probe
	l.ended++
	g := l.gateOf(p.asked)
	g.running--
	now := l.now()
	for started := false; !started && len(g.waiting) > 0; {
		next := g.waiting[0]
		g.waiting = g.waiting[1:]
		// It has passed the ration already.
		next.unrationed = 0
		l.release(next, now)
		started = next.index >= 0 // otherwise it was removed, and the one behind it must not wait forever
	}
	a.err = l.prober.outcome(&p.asked.check, p.target, a.err)
	switch err := a.err; {
	case p.gone, l.rests(p.def):
	case p.asked.version != p.def.version: // the answer to an old question
		l.release(p, l.soon(p, now))
		return
	case errors.Is(err, errSourceElsewhere):
		l.forget(p)
	case err != nil && isLocal(err):
		p.latest = Outcome{}
		l.setMissing(p, reasonOf(err, 0), command.Remedy(err))
	default:
		l.setMissing(p, "", "")
		l.count(a, now)
	}
	l.release(p, l.hurried(p, l.next(p, now), now))
}

// release makes a busy probe idle until its next start.
func (l *loop) release(p *probe, at time.Duration) {
	p.busy = false
	switch {
	case p.gone:
		delete(l.probes, p.target)
	case l.rests(p.def):
		l.forget(p)
	default:
		l.idle.add(p, at)
	}
}

func (l *loop) setMissing(p *probe, reason, remedy string) {
	if p.missing != reason+remedy {
		p.missing = reason + remedy
		l.prober.results.setMissing(p.target, reason, remedy)
	}
}

// count publishes the outcome of an attempt if it changes the result of its target.
func (l *loop) count(a answer, now time.Duration) {
	p, granted, err := a.probe, a.grant, a.err
	p.latest = Outcome{Passed: err == nil, AtMost: p.def.halfOpen, Ended: l.epoch.Add(now), Took: now - p.began}
	p.latest.heard = hearingOf(err, a.connected, p.latest.Took)
	if err != nil {
		p.latest.Reason = p.def.reason(err)
	}
	p.evidence = p.evidence.after(p.latest, p.counter.decided && !p.counter.passing)

	// A hurried probe that passes shows that this is no common failure, which alone needs the ration.
	if p.refundable && err == nil {
		l.ration.refund()
	}

	rules := l.thresholds(p)
	changed := p.counter.next(err == nil, rules, now)
	if tell := l.prober.config.Attempted; tell != nil {
		tell(l.attempted(p, err, now))
	}
	if !p.counter.decided {
		return
	}
	if !p.counter.passing && errors.Is(err, errHostLost) {
		l.prober.config.Pinged.Set(p.host(), pinged.Lost)
	}
	var result Result
	if p.result != nil {
		result = *p.result
	}
	result.Target, result.Passing, result.Flapping = p.target, p.counter.passing, p.counter.flapping(rules, now)
	if changed || result.Since.IsZero() {
		result.Since = time.Now()
	}
	if err != nil {
		result.Reason = p.latest.Reason
	}
	if !result.Passing {
		result.Share, result.Weight = 0, 0
	} else if err == nil {
		result.Share, result.Weight = granted.share, granted.weight
	}

	// New evidence for each probe would wake the judge all the time.
	turned := p.evidence.Failed != result.Evidence.Failed || p.evidence.SilentSince != result.Evidence.SilentSince
	isNews := changed || turned || p.repeats || p.counter.suspicious() || p.answersRequest()
	if isNews && l.work.Evidence {
		result.Evidence = p.evidence
	}
	if p.answersRequest() {
		p.request = Request{}
	}

	// The result belongs to the old check until an outcome of the new one agrees with it.
	if result.Passing == (err == nil) {
		result.Check = p.def.given
	} else if p.repeats {
		return // an outcome that contradicts the state does not confirm it
	}
	l.publish(p, result)
}

// attempted counts an outcome without damping.
func (l *loop) attempted(p *probe, err error, now time.Duration) Attempt {
	a := Attempt{Target: p.target, Began: l.epoch.Add(p.began), Passed: err == nil}
	if err != nil {
		a.Reason, a.Remedy = p.latest.Reason, command.Remedy(err)
	}
	p.undamped.next(a.Passed, thresholds{p.def.check.Rise, p.def.check.Fall, maxDamping}, now)
	a.Decisive = p.undamped.decided && p.undamped.passing == a.Passed
	a.HeldBack = p.undamped.passing && !p.counter.passing
	return a
}

func (l *loop) publish(p *probe, result Result) {
	var old Result
	if p.result != nil {
		old = *p.result
	}
	if result == old && !p.repeats {
		return
	}
	published := result // on the heap, while result usually is not
	p.result = &published
	l.prober.results.set(&published)
	if old.Reason = result.Reason; result != old || p.repeats {
		p.repeats = false
		l.prober.results.changed.Tell()
	}
}
