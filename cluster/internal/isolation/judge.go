package isolation

import (
	"maps"
	"slices"
	"time"
)

const (
	// proofRounds is for how many rounds of both nodes a claim must hold. They outlast frameLife, so the other node
	// has confirmed its contacts meanwhile, and has had time to answer this node's frames.
	proofRounds = 6
	// gatewayRounds is the same while only the gateway is silent. A busy router may drop several questions.
	gatewayRounds = 20
	// maxHurry limits the quick rounds for a claim whose node makes no progress.
	maxHurry = 2 * gatewayRounds
	// claimLife is how long a claim holds without a new report.
	claimLife = 3 * askInterval
	// lonelyTime is how long a director waits for a report before it goes by its own silence. It outlasts a failover of routers.
	lonelyTime = 10 * time.Second
)

// A claim is what the consecutive reports of one node say against a link.
type claim struct {
	cause       Cause
	since       uint64        // the link's rounds at the first report
	first, last uint64        // the other node's rounds
	renewed     time.Duration // by the last report
}

func (l *link) holds(c *claim) bool {
	need := uint64(proofRounds)
	if c.cause == GatewayLost {
		need = gatewayRounds
	}
	return l.rounds-c.since >= need && (c.last-c.first >= need || c.cause == NoBeacons)
}

// pending reports whether a claim needs more rounds.
func (l *link) pending() bool {
	for _, c := range l.claims {
		if !l.holds(c) && l.rounds-c.since < maxHurry {
			return true
		}
	}
	return false
}

// witnesses returns the members whose reports could speak against the link.
func (l *link) witnesses(now time.Duration, members []string) []string {
	switch {
	case l.gatewayAnswers(now):
		return nil
	case l.provenGateway().IsValid() || l.noBeacons:
		return members
	}
	return l.lost(now)
}

// consider takes the report of a member.
func (l *link) consider(now time.Duration, id string, r Report) {
	// A peer that uses other interfaces now sends no more frames.
	maps.DeleteFunc(l.peers, func(p Peer, _ time.Duration) bool {
		return p.Node == id && !slices.ContainsFunc(r.Links, func(o LinkReport) bool { return o.Name == p.Link })
	})
	// A witness on another network says nothing about this one, and neither does a director that has lost it.
	if slices.ContainsFunc(l.counterparts(id, r), func(o LinkReport) bool { return !o.Isolated }) {
		l.informed = now
	}
	cause, rounds := l.weigh(now, id, r)
	l.renew(now, id, cause, rounds)
}

// counterparts returns the interfaces of a member that have been on this link's network, or else all that may be.
func (l *link) counterparts(id string, r Report) []LinkReport {
	known := slices.DeleteFunc(slices.Clone(r.Links), func(o LinkReport) bool { _, known := l.peers[Peer{id, o.Name}]; return !known })
	if len(known) > 0 {
		return known
	}
	return slices.DeleteFunc(slices.Clone(r.Links), l.unlike)
}

// unlike reports whether the table shows that another node's interface does not correspond to this link.
func (l *link) unlike(o LinkReport) bool { return o.Unused && !l.unused }

// renew begins, continues or ends the claim of a member.
func (l *link) renew(now time.Duration, id string, cause Cause, rounds uint64) {
	switch c := l.claims[id]; {
	case cause == 0:
		delete(l.claims, id)
	case c == nil || c.cause != cause || rounds < c.last: // it has restarted
		l.claims[id] = &claim{cause: cause, since: l.rounds, first: rounds, last: rounds, renewed: now}
	default:
		c.last, c.renewed = rounds, now
	}
}

// weigh returns what a report says against the link, if anything, and the rounds of the interface that says it.
func (l *link) weigh(now time.Duration, id string, r Report) (cause Cause, rounds uint64) {
	contacts := l.contacts(now)
	deaf := len(contacts) == 0
	// A pair is set up for a shared link, so there the gateway need not have answered before.
	expected := l.proven.IsValid() || l.noBeacons && deaf && (l.ofHost.IsValid() || slices.ContainsFunc(r.Links, l.sameGateway))
	if rounds, ok := l.otherGateway(r, deaf); ok && expected && !l.standIn {
		if deaf {
			return Silence, rounds
		}
		return GatewayLost, rounds
	}
	for _, o := range r.Links {
		_, known := l.peers[Peer{id, o.Name}]
		if !known || o.Rounds == 0 || o.Isolated || slices.Contains(contacts, id) {
			continue
		}
		apart := !slices.ContainsFunc(o.Contacts, func(c string) bool { return slices.Contains(contacts, c) })
		var found Cause
		switch {
		case deaf && (o.Answers || len(o.Contacts) > 0):
			found = Silence
		case deaf && l.hearsHop(now): // the other node hears no more than this one
		case deaf && o.HearsHop:
			found = Silence
		case deaf:
			found = Undecided
		case apart && len(o.Contacts) > len(contacts):
			found = Minority
		}
		if found > cause {
			cause, rounds = found, o.Rounds
		}
	}
	return cause, rounds
}

func (l *link) sameGateway(o LinkReport) bool { return slices.Contains(l.gateways, o.Gateway) }

// otherGateway reports whether the node of r hears this link's gateway. If it has other gateways, as in another
// subnet, all of them must answer: nothing tells which one corresponds to this link's. But a gateway of the table moves
// with the VIPs, so no other is a reason to leave a link that has contacts.
func (l *link) otherGateway(r Report, deaf bool) (rounds uint64, answers bool) {
	shared := slices.ContainsFunc(r.Links, l.sameGateway) || !deaf && l.network.has(l.gateway)
	for _, o := range r.Links {
		if !o.Gateway.IsValid() || !l.sameGateway(o) && (shared || o.OfTable || l.unlike(o)) {
			continue
		}
		if !o.Answers {
			return 0, false
		}
		rounds, answers = o.Rounds, true
	}
	return rounds, answers
}

// judge updates the verdict.
func (l *link) judge(now time.Duration, members []string) {
	witnesses, deaf := l.witnesses(now, members), len(l.contacts(now)) == 0
	if len(witnesses) == 0 {
		l.informed = now
	}
	// Beacons can move the VIPs of a pair while its connections are blocked.
	if worked := l.provenGateway().IsValid() || len(l.peers) > 0; worked && l.noBeacons && len(witnesses) == 1 && now-l.informed > claimLife {
		l.renew(now, witnesses[0], NoBeacons, 0)
	}
	maps.DeleteFunc(l.claims, func(id string, c *claim) bool {
		needsDeaf := c.cause != Minority && c.cause != GatewayLost
		return !slices.Contains(witnesses, id) || now-c.renewed > claimLife || needsDeaf && !deaf
	})
	unanswered := l.waiting != never && now-l.waiting > frameLife
	l.hopLost = l.verdict.Cause == Silence && (l.hopLost || unanswered)
	repaired := l.hopLost && l.hearsHop(now)
	// Silence ends only when something is heard. The nodes that proved it may die, and this one still cannot replace them.
	if l.verdict.Cause == Silence && deaf && len(witnesses) > 0 && !repaired {
		return
	}
	l.verdict = Verdict{}
	gatewayLost := deaf && l.provenGateway().IsValid()
	if gatewayLost && now-l.informed > lonelyTime {
		l.verdict = Verdict{Link: l.name, Cause: Unconfirmed}
	}
	for id, c := range l.claims {
		if l.holds(c) && (c.cause > l.verdict.Cause || c.cause == l.verdict.Cause && id < l.verdict.Other) {
			l.verdict = Verdict{Link: l.name, Cause: c.cause, Other: id}
		}
	}
	l.verdict.NoGateway = l.verdict.Cause != 0 && gatewayLost
}
