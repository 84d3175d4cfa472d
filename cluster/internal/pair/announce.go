package pair

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/voice"
)

const (
	// portDelay outlasts the 50 s for which spanning tree can block a port that has a carrier.
	portDelay = time.Minute
	// usualPortDelay outlasts the 30 s that it takes for a port that has just got its carrier.
	usualPortDelay = 35 * time.Second
	// sparingGap is the time between sparing announcements.
	sparingGap = 10 * time.Second
)

// A Link is what the rules need to know of the VIP interfaces.
type Link struct {
	// Unplugged means that none has a carrier.
	Unplugged bool
	// NoGateway means that none has a gateway. Any answers are then those of a neighbour that stands in.
	NoGateway bool
	// StandIn means that such a neighbour has been answering.
	StandIn bool
}

// SetLink is called before each tick.
func (m *Machine) SetLink(l Link) { m.link = l }

// returning reports whether this director's port may not have forwarded anything since its start, or since it got its
// carrier. This is rule 18.
func (m *Machine) returning(now time.Duration) bool { return now-m.returned < portDelay }

// unproven reports whether an owner may be about to be heard, because this director was cut off until just now.
func (m *Machine) unproven(now time.Duration) bool {
	return !m.own.HearsPeer && now-m.lonely < m.Longest()/2
}

// followReturn comes after the tick's decision, which must still know of a return that the peer's first beacon ends.
func (m *Machine) followReturn(now time.Duration) {
	switch {
	case m.link.Unplugged:
		m.returned, m.lonely = now, now
	case m.heard > m.returned || !m.own.HearsPeer && !m.unproven(now):
		m.returned = never
	}
	if m.unproven(now) {
		m.isolated = min(m.isolated, now)
	} else {
		m.isolated, m.hadStandIn = forever, m.link.StandIn
	}
	m.own.Returning = m.own.State == Serving && m.returning(now) && m.applies(tellReturn)
}

// mayBeBlocked reports whether this director hears nobody although it should, and its port may yet begin to forward.
func (m *Machine) mayBeBlocked(now time.Duration) bool {
	expectsAnswers := !m.link.NoGateway || m.hadStandIn && m.applies(missStandIn)
	recent := now-m.isolated < portDelay || !m.applies(spareBriefly)
	return m.unproven(now) && (m.returning(now) || m.own.WasCutOff && expectsAnswers && recent)
}

// awaitsPort reports whether the port is probably still blocked, and the gateway will tell when it forwards. An
// announcement just after that would break the owner's connections.
func (m *Machine) awaitsPort(now time.Duration) bool {
	return now-m.returned < usualPortDelay && !m.link.NoGateway && m.applies(awaitPort)
}

// losing reports whether the peer serves too, and is likely to be the one that goes on.
func (m *Machine) losing(now time.Duration, yields bool) bool {
	switch {
	case m.peer.State != Serving:
		return false
	case m.own.Class == NotReady:
		return true
	case m.peer.Returning || m.peer.WasCutOff && !m.own.WasCutOff: // it yields as soon as it hears this director
		return false
	case yields:
		return true
	}
	// A peer seems deaf until it has heard the first beacon.
	return m.own.HearsPeer && now-m.unheard < m.Longest()/2 && m.ranksBehind()
}

// chooseVoice is rule 19.
func (m *Machine) chooseVoice(now time.Duration, yields, backed bool) voice.Voice {
	switch {
	case m.own.State == Serving && !backed && m.losing(now, yields) && m.applies(loserIsSilent):
		return voice.Silent
	case !backed && m.mayBeBlocked(now) && m.applies(spareWhileCutOff):
		return voice.Sparing
	case m.applies(answerFirmly):
		return voice.Firm
	}
	return voice.Usual
}

// planAnnouncements applies the rules 12 and 19. met says that this tick is the first to hear the peer again.
func (m *Machine) planAnnouncements(now time.Duration, v voice.Voice, met bool) {
	rival := m.PeerServes(now) || m.otherServes(now)
	freed := m.voice.Restrained() && !v.Restrained() && m.applies(announceWhenFreed)
	overdue := v == voice.Sparing && now-m.spoke >= sparingGap && !m.awaitsPort(now) && m.applies(repeatSparingly)
	if m.own.State == Serving && v != voice.Silent && (m.rival && !rival || met || freed || overdue) {
		m.announce = true
	}
	if m.own.State != Serving || v != voice.Sparing || overdue {
		m.spoke = now
	}
	m.rival, m.voice = rival, v
}

// Voice returns how freely to announce the VIPs. The caller passes it on before it acts on Announce.
func (m *Machine) Voice() voice.Voice { return m.voice }

// PeerIsDeaf reports whether the peer is heard but hears nothing. It may then announce the VIPs,
// and the owner answers each announcement with its own (rule 12).
func (m *Machine) PeerIsDeaf() bool { return m.own.HearsPeer && m.peer.cutOff() }

// Announce reports whether to announce the VIPs again, once for each occasion.
func (m *Machine) Announce() bool {
	due := m.announce && m.own.State == Serving
	m.announce = false
	return due
}
