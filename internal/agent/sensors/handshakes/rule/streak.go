package rule

import (
	"slices"
	"time"
)

// sampleGap is the longest time between two samples of a client that connects often.
const sampleGap = time.Second

// A streak is failures in a row, with no success since the first.
type streak struct {
	count       int
	first, last time.Time
	// since is the last time at which the port may have worked. With estimate, that may be early by more than sampleGap.
	since    time.Time
	estimate bool
	// clients has the first few.
	clients []ClientID
	// proven means that the streak is a verdict. A suspended one becomes so again with its next failure.
	proven, suspended bool
	// run outlasts a suspension.
	run run
}

// A run is failures without a pause or a success, even excused ones. If it goes on after the excuse, then the known cause
// was not the only one.
type run struct {
	// since and estimate are as in streak.
	since, last time.Time
	estimate    bool
}

// add is as for a streak.
func (r *run) add(s Sample, served time.Time, blind time.Duration) {
	if s.At.Sub(r.last) > 2*sampleGap || served.After(r.since) {
		r.since = s.At.Add(-sampleGap - blind)
		if served.After(r.since) {
			r.since = served
		}
		r.estimate = s.At.Sub(r.since) > sampleGap
	}
	r.last = s.At
}

// add adds a failure. served is the last success, and blind is as in Observation.
func (k *streak) add(s Sample, served time.Time, blind time.Duration) {
	k.run.add(s, served, blind)
	if k.first.IsZero() {
		k.first = s.At
		k.since = k.run.since
		k.estimate = k.run.estimate
	}

	k.count++
	k.last = s.At
	if len(k.clients) < enough && !slices.Contains(k.clients, s.Client) {
		k.clients = append(k.clients, s.Client)
	}

	long := k.count >= enough && k.last.Sub(k.first) >= span
	k.proven = k.proven || k.suspended || long
}

func (k *streak) addExcused(s Sample, served time.Time, blind time.Duration) {
	k.run.add(s, served, blind)
	k.last = s.At
}

func (k *streak) suspend() {
	if k.proven || k.suspended {
		*k = streak{count: k.count, last: k.last, suspended: true, run: k.run}
	} else {
		*k = streak{last: k.run.last, run: k.run}
	}
}

// maxBanned is the greatest number of failing addresses that look like a ban, and not like a fault.
const maxBanned = 2

// bans has the clients whose connections have failed while others were served, since their own last success.
type bans []ban

type ban struct {
	client  ClientID
	strikes int
	// hungUp means that the client has failed after its handshakes, so a further one proves nothing.
	hungUp bool
	// first and last are the successes that have spoken against the client. Until it lasts, a pause begins them anew.
	first, last time.Time
}

// lasts reports whether the client has failed amid successes for longer than the end of an outage explains.
func (b ban) lasts() bool { return b.last.Sub(b.first) >= span }

// strike notes failures of a client that a success at the time served speaks against.
func (b *bans) strike(c ClientID, times int, served time.Time, hungUp bool) {
	if b.index(c) < 0 {
		*b = appendLast(*b, ban{client: c, first: served, last: served}, maxClients)
	}

	one := &(*b)[b.index(c)]
	if !one.lasts() && served.Sub(one.last) > 2*sampleGap {
		one.first = served
	}
	one.strikes += times
	one.hungUp = hungUp
	one.last = served
}

func (b *bans) lift(c ClientID) {
	if i := b.index(c); i >= 0 {
		*b = slices.Delete(*b, i, i+1)
	}
}

// of returns the ban of a client, which has no strikes if there is none.
func (b bans) of(c ClientID) ban {
	if i := b.index(c); i >= 0 {
		return b[i]
	}
	return ban{}
}

func (b bans) has(c ClientID) bool { return b.of(c).strikes >= enough }

func (b bans) index(c ClientID) int {
	return slices.IndexFunc(b, func(one ban) bool { return one.client == c })
}
