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
	network   Network
	unused    bool // the table has no VIP here

	heard map[string]time.Duration // the last frame of each node
	peers map[Peer]time.Duration   // the last contact with each one that has ever had any

	gateways []netip.Addr // any of them proves the network
	standIn  bool         // they lead only to subnets, so they only break a tie
	ofHost   netip.Addr   // the gateway of the host's default route; zero: none
	turn     int          // the index of the one that is asked
	gateway  netip.Addr   // the last one that has answered, or else the first
	proven   netip.Addr   // the gateway, if it has ever answered
	answered bool         // since the link came up
	asked    time.Duration
	// reached is the time of the last question that has got an answer.
	reached time.Duration
	waiting time.Duration // the first question since the last answer; never: none

	claims   map[string]*claim // by id
	informed time.Duration     // when it last got a report, or needed none
	verdict  Verdict
	hopLost  bool // the next hop has been silent during the verdict Silence, so its answer shows a repair
}

func newLink(name string, stored LinkMemory) *link {
	l := &link{
		name: name, heard: map[string]time.Duration{}, peers: map[Peer]time.Duration{}, claims: map[string]*claim{},
		proven: stored.Gateway, asked: never, waiting: never,
	}
	for _, p := range stored.Peers {
		l.peers[p] = never
	}
	if stored.Route { // until the table is known
		l.network.Gateways = []netip.Addr{stored.Gateway}
	}
	if stored.Silence {
		l.verdict, l.hopLost = Verdict{Link: name, Cause: Silence}, stored.HopLost
	}
	return l
}

func (l *link) observe(now time.Duration, o Observation, members []string) {
	maps.DeleteFunc(l.heard, func(id string, at time.Duration) bool { return now-at > frameLife })
	maps.DeleteFunc(l.peers, func(p Peer, _ time.Duration) bool { return !slices.Contains(members, p.Node) })
	gateways, gateway := l.network.gateways(o.Gateway), netip.Addr{}
	l.ofHost, l.standIn = o.Gateway, len(l.network.Gateways) == 0 && !o.Gateway.IsValid()
	if len(gateways) > 0 {
		gateway = gateways[max(slices.Index(gateways, l.proven), 0)]
	}
	if !o.Up || gateway != l.gateway {
		l.gateway, l.answered, l.asked, l.waiting = gateway, false, never, never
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
	if i := slices.IndexFunc(gateways, func(g netip.Addr) bool { return g == o.Route || o.Answered && g == o.Gateway }); i >= 0 {
		l.gateway, l.proven, l.turn, l.answered, l.waiting = gateways[i], gateways[i], i, true, never
		l.reached = l.asked
	}
	if !slices.Equal(gateways, l.gateways) {
		l.gateways, l.turn = gateways, 0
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

// provenGateway returns the gateway of a default route that has ever answered, or zero.
func (l *link) provenGateway() netip.Addr {
	if l.standIn {
		return netip.Addr{}
	}
	return l.proven
}

func (l *link) gatewayAnswers(now time.Duration) bool { return !l.standIn && l.getsAnswers(now) }

func (l *link) hearsHop(now time.Duration) bool { return l.standIn && l.getsAnswers(now) }

func (l *link) getsAnswers(now time.Duration) bool {
	return l.answered && (l.waiting == never || now-l.waiting < answerTime)
}

// askGateway returns the gateway to which a question is due, or zero, and records the question.
func (l *link) askGateway(now time.Duration, quick, busy bool) netip.Addr {
	pause := calmQuestions
	switch {
	case quick, l.waiting != never && l.proven.IsValid():
		pause = 0
	case len(l.peers) == 0 || len(l.lost(now)) > 0:
		pause = lonelyQuestions
	}
	if !l.gateway.IsValid() || now-l.asked < pause-answerTime { // rounds are not exactly on time
		return netip.Addr{}
	}
	if busy && l.gateway.Is4() {
		return netip.Addr{}
	}
	if l.asked = now; l.waiting == never {
		l.waiting = now
	} else {
		l.turn = (l.turn + 1) % len(l.gateways)
	}
	return l.gateways[l.turn]
}
