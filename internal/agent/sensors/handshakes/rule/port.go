// Package rule decides from a sample of TCP connections whether the clients of one port are served. It does no I/O and
// reads no clock.
//
// A failed connection alone says little, because scans, floods and outsiders at a firewall fail too. What sets clients
// apart is that their address has been served on this port before. A stranger's failure counts only if it has repeated
// its SYN, and the port either has never served anyone although an operator has just set it up, or is open: its
// clients are usually new, and it turns none away while it serves others.
package rule

import (
	"slices"
	"time"
)

const (
	// Patience is how long a connection may take to be answered. It covers the SYNs of the seconds 0, 1 and 3.
	Patience = 4 * time.Second
	// ReplyPatience is how long a request may wait for the first bytes of its reply.
	ReplyPatience = 10 * time.Second
	// Lapse is how long a verdict stands without a further connection.
	Lapse = 10 * time.Minute

	// span is the least time from the first to the last failure of a verdict. A failover or a restart takes less.
	span = 10 * time.Second
	// enough is the least number of failures in a row for a verdict.
	enough = 5

	maxClients = 16
	maxFlows   = 32
)

// A ClientID stands for a client's address on one port. It is a keyed hash of 48 bits.
type ClientID uint64

// A Standing says what a client has got from a port before.
type Standing uint8

// The standings, from least to most.
const (
	Stranger Standing = iota
	// Known means that it has completed a handshake.
	Known
	// HadReplies means that it has also received data.
	HadReplies
)

// An Outcome is what a connection has got.
type Outcome uint8

// The outcomes. Only Lost, Broken and Waiting are failures.
const (
	// Probed means that the client has reset the connection at its answer, as scans and some health checks do.
	Probed Outcome = iota
	Connected
	Replied
	// Lost means that the client has got no answer to its SYN, or a refusal.
	Lost
	// Broken means that its request went unacknowledged, or that the other side has hung up without sending anything.
	Broken
	// Waiting means that its request has had no reply. The connection was reported as Connected before.
	Waiting
)

// A Sample is one connection.
type Sample struct {
	Client   ClientID
	Standing Standing
	// Flow is the same for all SYNs of a connection.
	Flow    uint32
	Outcome Outcome
	// At is the time of the answer, or of the SYN if there was none.
	At time.Time
	// Repeated means that the client has sent its SYN again.
	Repeated bool
}

// An Observation is what has happened on a port since the previous one.
type Observation struct {
	Now     time.Time
	Samples []Sample
	// Completed and Replied are the times of the last handshake and the last first reply, whether sampled or not.
	Completed, Replied time.Time
	// Blind is for how long the port was not watched before these samples.
	Blind time.Duration
}

// A Port has all that is known of one address and port. The zero value knows nothing.
type Port struct {
	// clients has those that were served last, the newest at the end.
	clients []Client
	// expected means that an operator has set the port up, and that nobody has been served since.
	expected bool
	// newcomers counts the strangers that were served since one was turned away amid them.
	newcomers         int
	welcomed, knocked time.Time

	completed, replied time.Time
	// newest is the last sampled success of a client that is not banned.
	newest Sample
	// excused is the time before which failures have a cause that has ended.
	excused time.Time
	// retired is the time before which no connection counts.
	retired time.Time

	// A handshake ends the first two of these streaks, and a reply the others.
	lost, strangers, broken, waiting streak

	mix       mix
	bans      bans
	lostFlows []uint32
	ending    Ending
}

// A Client is one that has been served.
type Client struct {
	ID       ClientID `json:"id"`
	Standing Standing `json:"standing"`
}

// Retired returns a port that knows nothing, and learns nothing from the connections until that time.
func Retired(until time.Time) *Port { return &Port{retired: until} }

// Expect notes that an operator has added or changed the port's service, so that its first clients can count on an answer.
func (p *Port) Expect() { p.expected = len(p.clients) == 0 }

// Excuse withdraws a verdict whose known cause has ended at that time. One later failure brings it back.
func (p *Port) Excuse(until time.Time) {
	p.excused = until
	p.mix = mix{}
	for _, s := range []*streak{&p.lost, &p.broken, &p.waiting} {
		s.suspend()
	}
}

// Close forgets all failures until that time, because an operator has taken the port's servers out.
func (p *Port) Close(until time.Time) {
	p.excused = until
	p.dropVerdict()
}

func (p *Port) dropVerdict() {
	p.mix = mix{}
	for _, s := range []*streak{&p.lost, &p.strangers, &p.broken, &p.waiting} {
		*s = streak{}
	}
}

// Step takes the next observation.
func (p *Port) Step(o Observation) {
	// A port without trouble gets no steps between its samples, so its failures may be days old.
	p.expire(o.Now)

	o.Samples = slices.DeleteFunc(o.Samples, func(s Sample) bool { return s.At.Before(p.retired) })
	slices.SortStableFunc(o.Samples, func(a, b Sample) int { return a.At.Compare(b.At) })

	// Successes come first, and the oldest of them dates the end of an outage.
	for _, s := range o.Samples {
		if s.Outcome < Lost {
			p.succeed(s)
		}
	}
	p.complete(o.Completed)
	p.reply(o.Replied)

	for _, s := range o.Samples {
		switch {
		case s.Outcome < Lost:
		case s.At.After(p.excused):
			p.fail(s, o.Blind)
		default:
			p.failExcused(s, o.Blind)
		}
	}

	p.mix.judge(o.Now)
}

func (p *Port) succeed(s Sample) {
	standing := p.standing(s)
	p.complete(s.At)
	if s.Outcome == Replied {
		p.reply(s.At)
	}

	// A client that is hung up on still completes handshakes.
	if s.Outcome == Replied || standing != HadReplies || !p.bans.of(s.Client).hungUp {
		p.bans.lift(s.Client)
	}
	if s.At.After(p.newest.At) && !p.bans.has(s.Client) {
		p.newest = s
	}
	if standing != Stranger {
		p.mix.add(s, false)
	}
	if s.Outcome == Probed {
		return
	}

	if standing == Stranger {
		p.newcomers = min(p.newcomers+1, enough)
		p.welcomed = s.At
	}
	if s.Outcome == Replied {
		standing = HadReplies
	}
	p.remember(Client{s.Client, max(standing, Known)})
}

func (p *Port) remember(c Client) {
	p.clients = slices.DeleteFunc(p.clients, func(o Client) bool { return o.ID == c.ID })
	p.clients = appendLast(p.clients, c, maxClients)
}

// standing also asks the port's own list, because the clients of a busier port can displace those in the kernel's.
// The kernel's still has those of a port that was retired.
func (p *Port) standing(s Sample) Standing {
	if len(p.clients) == 0 {
		return Stranger
	}
	if i := slices.IndexFunc(p.clients, func(c Client) bool { return c.ID == s.Client }); i >= 0 {
		return max(s.Standing, p.clients[i].Standing)
	}
	return s.Standing
}

func (p *Port) complete(at time.Time) {
	if !at.After(p.completed) || at.Before(p.retired) {
		return
	}
	if p.knocked.After(p.completed) {
		p.newcomers = 0
	}
	p.completed = at
	p.expected = false

	p.end(&p.lost, at)
	p.strangers = streak{}
}

func (p *Port) reply(at time.Time) {
	if !at.After(p.replied) {
		return
	}
	p.replied = at

	p.end(&p.broken, at)
	if at.After(p.waiting.last) {
		p.waiting = streak{}
	}
}

// end ends a streak of an outage, because a client was served at that time.
func (p *Port) end(s *streak, at time.Time) {
	if !at.After(s.first) {
		return
	}
	if s.proven {
		p.ending = Ending{At: at, Failed: s.last}
		p.mix = mix{}
	}

	// Unless they get through soon, these few were turned away on purpose.
	if len(s.clients) <= maxBanned {
		for _, c := range s.clients {
			p.bans.strike(c, s.count/len(s.clients), at, s == &p.broken)
		}
	}
	*s = streak{}
}

// Counts reports whether a failure of s would count against the port, if the client has tried hard enough.
func (p *Port) Counts(s Sample) bool {
	switch standing := p.standing(s); {
	case p.isBanned(s.Client):
		return false
	case s.Outcome != Lost:
		return standing == HadReplies
	case standing != Stranger:
		return true
	}
	open := p.newcomers == enough && s.At.Sub(p.welcomed) < Lapse
	return s.Repeated && (p.expected || open)
}

// isBanned needs another client that has been served. A few handshakes outside the sample may have been the client's own.
func (p *Port) isBanned(c ClientID) bool {
	return p.bans.has(c) && (p.newest.Client != c || p.bans.of(c).lasts())
}

func (p *Port) fail(s Sample, blind time.Duration) {
	standing := p.standing(s)
	switch {
	case s.Outcome == Waiting:
		if p.Counts(s) && s.At.After(p.replied) {
			p.waiting.add(s, p.replied, blind)
		}
	case s.Outcome == Broken && standing != HadReplies:
		// This client may never get data here.
		s.Outcome = Connected
		p.succeed(s)
	case s.Outcome == Broken:
		p.failKnown(s, &p.broken, p.replied, blind)
	case slices.Contains(p.lostFlows, s.Flow):
		// The later SYNs of a connection are sampled again.
	case standing == Stranger:
		p.failStranger(s, blind)
	default:
		p.lostFlows = appendLast(p.lostFlows, s.Flow, maxFlows)
		p.failKnown(s, &p.lost, p.completed, blind)
	}
}

// failExcused notes a failure that counts for no verdict, but may date one.
func (p *Port) failExcused(s Sample, blind time.Duration) {
	switch {
	case !p.Counts(s):
	case s.Outcome == Lost && s.At.After(p.completed):
		p.lost.addExcused(s, p.completed, blind)
	case s.Outcome == Broken && s.At.After(p.replied):
		p.broken.addExcused(s, p.replied, blind)
	}
}

// failKnown adds the failure of a known client. served is the last success that speaks against it.
func (p *Port) failKnown(s Sample, to *streak, served time.Time, blind time.Duration) {
	// The last failures of an outage are reported after its end.
	if s.At.After(p.ending.At) {
		p.mix.add(s, true)
	}

	switch {
	case s.At.After(served) && p.Counts(s):
		to.add(s, served, blind)
	case !s.At.After(served) && !p.mix.hasServed(s.Client, s.At):
		p.bans.strike(s.Client, 1, served, s.Outcome == Broken)
	}
}

func (p *Port) failStranger(s Sample, blind time.Duration) {
	if s.Repeated {
		p.lostFlows = appendLast(p.lostFlows, s.Flow, maxFlows)
		p.knocked = s.At
	}
	if !s.At.After(p.completed) {
		if s.Repeated {
			p.newcomers = 0
		}
		return
	}

	p.strangers.add(s, p.completed, blind)

	// On an open port, one outsider counts once, however often it tries.
	if p.Counts(s) && (p.expected || !slices.Contains(p.lost.clients, s.Client)) {
		p.lost.add(s, p.completed, blind)
	}
}

// expire drops the streaks that no connection has continued.
func (p *Port) expire(now time.Time) {
	for _, s := range []*streak{&p.lost, &p.broken} {
		if s.proven && now.Sub(s.last) > Lapse {
			p.ending = Ending{At: s.last, Lapsed: now, Failed: s.last}
		}
	}
	for _, s := range []*streak{&p.lost, &p.broken, &p.waiting} {
		if now.Sub(s.last) > Lapse {
			*s = streak{}
		}
	}
	if now.Sub(p.strangers.last) > window {
		p.strangers = streak{}
	}
}

// appendLast appends to a list that keeps only its last elements.
func appendLast[T any](list []T, element T, limit int) []T {
	if len(list) >= limit {
		list = slices.Delete(list, 0, len(list)-limit+1)
	}
	return append(list, element)
}
