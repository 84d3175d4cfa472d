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
}

// add adds a failure. served is the last success, and blind is as in Observation.
func (k *streak) add(s Sample, served time.Time, blind time.Duration) {
	if k.first.IsZero() {
		k.first = s.At
		k.since = s.At.Add(-sampleGap - blind)
		if served.After(k.since) {
			k.since = served
		}
		k.estimate = k.first.Sub(k.since) > sampleGap
	}

	k.count++
	k.last = s.At
	if len(k.clients) < enough && !slices.Contains(k.clients, s.Client) {
		k.clients = append(k.clients, s.Client)
	}

	long := k.count >= enough && k.last.Sub(k.first) >= span
	k.proven = k.proven || k.suspended || long
}

func (k *streak) suspend() {
	if k.proven || k.suspended {
		*k = streak{count: k.count, last: k.last, suspended: true}
	} else {
		*k = streak{}
	}
}

// maxBanned is the greatest number of failing addresses that look like a ban, and not like a fault.
const maxBanned = 2

// bans has the clients whose connections have failed while others were served, since their own last success.
type bans []ban

type ban struct {
	client  ClientID
	strikes int
}

func (b *bans) strike(c ClientID, times int) {
	if i := b.index(c); i >= 0 {
		(*b)[i].strikes += times
		return
	}
	*b = appendLast(*b, ban{c, times}, maxClients)
}

func (b *bans) lift(c ClientID) {
	if i := b.index(c); i >= 0 {
		*b = slices.Delete(*b, i, i+1)
	}
}

func (b bans) has(c ClientID) bool {
	i := b.index(c)
	return i >= 0 && b[i].strikes >= enough
}

func (b bans) index(c ClientID) int {
	return slices.IndexFunc(b, func(one ban) bool { return one.client == c })
}
