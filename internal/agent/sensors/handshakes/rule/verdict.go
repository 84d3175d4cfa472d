package rule

import (
	"math"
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
	// InDoubt means that many connections fail, but without a proof. They may be scans, floods or banned clients.
	InDoubt State = "in-doubt"
	// Deleted means that they come for a service that has left the table.
	Deleted State = "deleted"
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

// An Ending says when an outage has ended. Lapsed is zero if a client has got through, or the host has opened the port.
// Otherwise At is the last failure, and nothing is known from then until Lapsed.
type Ending struct {
	At, Lapsed time.Time
	// Failed is the last failure.
	Failed time.Time
}

// Verdict returns the result of the last Step.
func (p *Port) Verdict(now time.Time) Verdict {
	if p.proven.State != Idle {
		return p.proven
	}

	all := p.recent(now.Add(Patience))
	failures := filter(all, func(r result) bool { return r.weight >= harmless })
	v := Verdict{State: Served, Failed: len(failures), Sampled: len(all)}

	// Beside clients that are served, floods, bans and long polls are too common for a note. But a ban that spares only
	// a monitor may be a mistake.
	noted := filter(failures, p.isUnrefuted)
	onlyMonitors := addresses(filter(all, func(r result) bool { return r.weight == served })) <= maxMonitors
	isOdd := func(r result) bool { return r.weight >= unserved || r.weight == harmless && r.regular && onlyMonitors }
	if toBegin.isReached(count(all, isOdd), len(all)) && bursts(all, isOdd) >= minBursts {
		noted = filter(all, isOdd)
	}
	if len(noted) >= enough && outlasts(noted, 0) {
		v.Since = noted[0].At
		v.Last = noted[len(noted)-1].At
	}

	switch isInUse := len(p.clients) > 0 || p.Lasting; {
	case p.deleted && !v.Last.IsZero():
		v.State = Deleted
	case isInUse && now.Sub(v.Last) < testimonyTime:
		v.State = InDoubt
	case p.completed.IsZero() || now.Sub(p.completed) > Lapse:
		return Verdict{}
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
	Clients []Client `json:"clients,omitempty"`
	Lasting bool     `json:"lasting,omitempty"`
	Deleted bool     `json:"deleted,omitempty"`
	Opening uint8    `json:"opening,omitempty"`
	// Open goes with the age of the last newcomer, and with their usual number in an hour.
	Open       bool  `json:"open,omitempty"`
	WelcomedMS int64 `json:"welcomed_ms,omitempty"`
	Hourly     int64 `json:"hourly,omitempty"`

	Trouble Trouble `json:"trouble,omitzero"`
}

// A Trouble is the proven Verdict in a Past.
type Trouble struct {
	State   State `json:"state"`
	Failed  int   `json:"failed"`
	Sampled int   `json:"sampled"`
	SinceMS int64 `json:"since_ms"`
	LastMS  int64 `json:"last_ms"`
}

// Past returns the port's past as of now.
func (p *Port) Past(now time.Time) Past {
	past := Past{Clients: slices.Clone(p.clients), Lasting: p.Lasting, Deleted: p.deleted, Opening: uint8(p.habits.opening)}
	if p.habits.isOpen() {
		usual, _ := p.arrivals.around(p.arrivals.welcomed)
		past.Open = true
		past.WelcomedMS = now.Sub(p.arrivals.welcomed).Milliseconds()
		past.Hourly = int64(usual.served * time.Hour.Seconds())
	}

	if v := p.proven; v.State != Idle {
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

	p := &Port{Lasting: past.Lasting, deleted: past.Deleted, habits: habits{opening: min(opening(past.Opening), greeting)}}
	p.Meet(past.Clients)
	if past.Open {
		p.habits.newcomers = math.MaxUint16
		p.arrivals = arrivals{welcomed: ago(past.WelcomedMS), inherited: float64(past.Hourly) / time.Hour.Seconds()}
	}

	if t := past.Trouble; t.State.IsOutage() || t.State == Partly || t.State == NoReplies {
		p.proven = Verdict{State: t.State, Failed: t.Failed, Sampled: t.Sampled, Since: ago(t.SinceMS), Last: ago(t.LastMS)}
	}
	return p
}

// Meet adds clients that another director has served.
func (p *Port) Meet(clients []Client) {
	for _, c := range clients {
		c.Standing = min(max(p.standing(Sample{Client: c.ID}), c.Standing, Known), HadReplies)
		p.remember(c)
	}
}
