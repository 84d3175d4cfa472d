package isolation

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

const (
	// frameLife bridges one frame that arrives just after the round.
	frameLife = 2*Interval - 100*time.Millisecond
	// answerTime is how long a gateway may take. It is less than any round: a later answer only makes this node ask around.
	answerTime = QuickInterval / 2

	// The times between questions to a gateway that answers, or never has.
	calmQuestions   = 3 * time.Second // all peers are in contact
	lonelyQuestions = time.Second

	maxPeers = 256
)

// A link is what a node knows about one interface.
type link struct {
	name      string
	rounds    uint64 // since it came up
	noBeacons bool

	heard map[string]time.Duration // the last frame of each node
	peers map[Peer]time.Duration   // the last contact with each one that has ever had any

	gateway  netip.Addr
	proven   netip.Addr // the gateway, if it has ever answered
	answered bool       // since the link came up
	asked    time.Duration
	waiting  time.Duration // the first question since the last answer; never: none

	claims   map[string]*claim // by id
	informed time.Duration     // when it last got a report, or needed none
	verdict  Verdict
}

func newLink(name string, stored LinkMemory) *link {
	l := &link{
		name: name, heard: map[string]time.Duration{}, peers: map[Peer]time.Duration{}, claims: map[string]*claim{},
		proven: stored.Gateway, asked: never, waiting: never,
	}
	for _, p := range stored.Peers {
		l.peers[p] = never
	}
	if stored.Silence {
		l.verdict = Verdict{Link: name, Cause: Silence}
	}
	return l
}

func (l *link) observe(now time.Duration, o Observation, members []string) {
	maps.DeleteFunc(l.heard, func(id string, at time.Duration) bool { return now-at > frameLife })
	maps.DeleteFunc(l.peers, func(p Peer, _ time.Duration) bool { return !slices.Contains(members, p.Node) })
	if !o.Up || o.Gateway != l.gateway {
		l.gateway, l.answered, l.asked, l.waiting = o.Gateway, false, never, never
		clear(l.claims)
	}
	if !o.Up {
		l.rounds, l.informed = 0, now
		return
	}
	l.rounds, l.noBeacons = l.rounds+1, o.NoBeacons
	if l.proven != l.gateway {
		l.proven = netip.Addr{}
	}
	if o.Answered && l.gateway.IsValid() {
		l.proven, l.answered, l.waiting = l.gateway, true, never
	}
	for _, f := range o.Frames {
		if !slices.Contains(members, f.From.Node) {
			continue
		}
		l.heard[f.From.Node] = now
		if _, known := l.peers[f.From]; f.HearsMe && (known || len(l.peers) < maxPeers) {
			l.peers[f.From] = now
		}
	}
}

// hears returns the nodes whose frames arrive.
func (l *link) hears() []string { return slices.Sorted(maps.Keys(l.heard)) }

// contacts returns the nodes with which frames pass in both directions.
func (l *link) contacts(now time.Duration) (ids []string) {
	for p, at := range l.peers {
		if now-at <= frameLife {
			ids = append(ids, p.Node)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// lost returns the nodes that were in contact, and are not.
func (l *link) lost(now time.Duration) (ids []string) {
	contacts := l.contacts(now)
	for p := range l.peers {
		if !slices.Contains(contacts, p.Node) {
			ids = append(ids, p.Node)
		}
	}
	return ids
}

// justLost reports whether a contact has ended within the last Interval.
func (l *link) justLost(now time.Duration) bool {
	for _, at := range l.peers {
		if now-at > frameLife && now-at <= frameLife+Interval {
			return true
		}
	}
	return false
}

func (l *link) gatewayAnswers(now time.Duration) bool {
	return l.answered && (l.waiting == never || now-l.waiting < answerTime)
}

// askGateway reports whether a question is due, and records it.
func (l *link) askGateway(now time.Duration, quick bool) bool {
	pause := calmQuestions
	switch {
	case quick, l.waiting != never && l.proven.IsValid():
		pause = 0
	case len(l.peers) == 0 || len(l.lost(now)) > 0:
		pause = lonelyQuestions
	}
	if !l.gateway.IsValid() || now-l.asked < pause-answerTime { // rounds are not exactly on time
		return false
	}
	if l.asked = now; l.waiting == never {
		l.waiting = now
	}
	return true
}
