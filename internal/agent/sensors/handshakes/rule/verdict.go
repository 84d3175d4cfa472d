package rule

import (
	"slices"
	"time"
)

// A State says what the clients of a port get. The values are stored, and sent to other releases.
type State string

// The states.
const (
	// Idle means that no client has come lately.
	Idle   State = ""
	Served State = "served"
	// NoAnswer means that no handshake completes, and BreaksOff that no connection gets further than that.
	NoAnswer  State = "no-answer"
	BreaksOff State = "breaks-off"
	Partly    State = "partly"
	// NoReplies may also be long polls.
	NoReplies State = "no-replies"
	// OnlyStrangers means that only strangers come, and none gets through. That may be a flood, or an allow-list at work.
	OnlyStrangers State = "only-strangers"
)

// IsOutage reports whether no client is served.
func (s State) IsOutage() bool { return s == NoAnswer || s == BreaksOff }

// IsTrouble reports whether status tells of the state.
func (s State) IsTrouble() bool { return s != Idle && s != Served }

// A Verdict says what the clients of a port get.
type Verdict struct {
	State State
	// Failed is a part of Sampled.
	Failed, Sampled int
	// Since is the last time before the trouble, and Last its newest failure.
	Since, Last time.Time
	// Estimate means that Since may be early by more than a second.
	Estimate bool
}

// An Ending says when an outage has ended. Lapsed is zero if a client has got through. Otherwise At is the last failure,
// and nothing is known from then until Lapsed.
type Ending struct {
	At, Lapsed time.Time
	// Failed is the last failure.
	Failed time.Time
}

// Verdict returns the result of the last Step.
func (p *Port) Verdict(now time.Time) Verdict {
	isInUse := len(p.clients) > 0 || p.expected
	switch {
	case p.lost.proven:
		return p.lost.verdict(NoAnswer).after(p.waiting)
	case p.broken.proven:
		return p.broken.verdict(BreaksOff)
	case p.mix.failed > 0:
		return Verdict{State: Partly, Failed: p.mix.failed, Sampled: p.mix.sampled, Since: p.mix.first, Last: p.mix.last}
	case p.waiting.proven:
		return p.waiting.verdict(NoReplies)
	case p.strangers.proven && isInUse && p.strangers.last.Sub(p.completed) > window:
		return p.strangers.verdict(OnlyStrangers)
	case p.completed.IsZero() || now.Sub(p.completed) > Lapse:
		return Verdict{}
	}
	settled := p.mix.settled(now)
	return Verdict{State: Served, Failed: count(settled), Sampled: len(settled)}
}

func (k *streak) verdict(state State) Verdict {
	return Verdict{State: state, Failed: k.count, Sampled: k.count, Since: k.since, Last: k.last, Estimate: k.estimate}
}

// after adds the short hang that has led to v: a stopped program completes handshakes until its backlog is full.
func (v Verdict) after(hang streak) Verdict {
	if lead := v.Since.Sub(hang.since); lead > 0 && lead < span+Patience {
		v.Since = hang.since
	}
	return v
}

// Ending returns the end of the port's last outage, or the zero value.
func (p *Port) Ending() Ending { return p.ending }

// Completed returns the time of the last handshake on this director, or zero.
func (p *Port) Completed() time.Time { return p.completed }

// Replied returns the time at which a new connection last got a reply from this director, or zero.
func (p *Port) Replied() time.Time { return p.replied }

// Clients returns those that were served last. The caller must not modify the result.
func (p *Port) Clients() []Client { return p.clients }

// A Past is what the next owner must inherit. Its JSON form is stored, and sent to other releases. It has ages in
// milliseconds instead of times, because the clocks of two directors differ.
type Past struct {
	Clients  []Client `json:"clients,omitempty"`
	Expected bool     `json:"expected,omitempty"`
	// Open goes with the age of the last new client.
	Open       bool  `json:"open,omitempty"`
	WelcomedMS int64 `json:"welcomed_ms,omitempty"`

	Trouble Trouble `json:"trouble,omitzero"`
}

// A Trouble is the Verdict in a Past.
type Trouble struct {
	State   State `json:"state"`
	Failed  int   `json:"failed"`
	Sampled int   `json:"sampled"`
	SinceMS int64 `json:"since_ms"`
	LastMS  int64 `json:"last_ms"`
}

// Past returns the port's past as of now.
func (p *Port) Past(now time.Time) Past {
	past := Past{Clients: slices.Clone(p.clients), Expected: p.expected}
	if p.newcomers == enough {
		past.Open = true
		past.WelcomedMS = now.Sub(p.welcomed).Milliseconds()
	}

	if v := p.Verdict(now); v.State.IsTrouble() {
		past.Trouble = Trouble{v.State, v.Failed, v.Sampled, now.Sub(v.Since).Milliseconds(), now.Sub(v.Last).Milliseconds()}
	}
	return past
}

// Inherit returns a port with a past that is as of then. It leaves out what it does not understand.
func Inherit(past Past, then time.Time) *Port {
	ago := func(ms int64) time.Time {
		const year = 365 * 24 * time.Hour
		return then.Add(-time.Duration(min(max(ms, 0), year.Milliseconds())) * time.Millisecond)
	}

	p := &Port{expected: past.Expected}
	p.Meet(past.Clients)
	if past.Open {
		p.newcomers = enough
		p.welcomed = ago(past.WelcomedMS)
	}

	t := past.Trouble
	since, last := ago(t.SinceMS), ago(t.LastMS)
	// A handshake on this director refutes the verdict only if it is newer than all of the failures.
	inherited := streak{count: t.Failed, first: last, last: last, since: since, proven: true}
	switch t.State {
	case NoAnswer:
		p.lost = inherited
	case BreaksOff:
		p.broken = inherited
	case NoReplies:
		p.waiting = inherited
	case Partly:
		p.mix = mix{failed: t.Failed, sampled: t.Sampled, first: since, last: last}
	}
	return p
}

// Meet adds clients that another director has served.
func (p *Port) Meet(clients []Client) {
	for _, c := range clients {
		c.Standing = min(max(p.standing(Sample{Client: c.ID}), c.Standing, Known), HadReplies)
		p.remember(c)
		p.expected = false
	}
}
