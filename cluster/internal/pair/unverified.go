package pair

import "time"

// A peer with another secret, cluster or format sends packets that this director does not understand. Anybody can forge
// those, so they count only together with something that a forger can have only by taking the VIPs' traffic anyway: their
// sender answers for the VIPs. This is rule 21.

// So many probes in a row must stay unanswered before a director claims. The one with the higher id waits
// longest, so that if both begin to count together, it finds the other serving.
const (
	missesOfFirst     = 2
	missesAfterAnswer = 4 // of the first: a few lost frames must not make a second owner
	missesOfSecond    = 7
)

// unverified is what a director knows of packets from its peer's address, before it has verified its peer.
type unverified struct {
	heard   time.Duration // the last packet
	probed  time.Duration // the last probe
	open    int           // probes since the last answer
	answers int
	leased  bool // the two have agreed on a lease, which proves the peer even if its beacons are blocked
}

// LooksOut reports whether the caller must report packets with Overhear.
func (m *Machine) LooksOut() bool {
	verified := (m.contact != forever || m.unverified.leased) && m.applies(onlyBeforeContact)
	return !verified && m.own.State != Serving && m.applies(lookOut)
}

// Overhear reports a packet from the peer's address, whatever it contains.
func (m *Machine) Overhear(now time.Duration) { m.unverified.heard = now }

// suspects reports whether the peer may run. A director that rule 14 knows yields to a claim, and must get one.
func (m *Machine) suspects(now time.Duration) bool {
	sends := now-m.unverified.heard < m.Longest()/2
	return sends && m.LooksOut() && !m.otherServes(now)
}

// Probe reports whether to ask the packets' sender for a VIP. The caller calls it after each Tick, and then Probed,
// unless it has to put the probe off.
func (m *Machine) Probe(now time.Duration) bool {
	due := now-m.unverified.probed >= max(m.Longest()/2, askGap)
	return due && m.own.Class != NotReady && m.suspects(now)
}

// Probed reports that a probe was sent, or that there is no way to send one.
func (m *Machine) Probed(now time.Duration) {
	m.unverified.probed = now
	m.unverified.open = min(m.unverified.open+1, missesOfSecond+1)
}

// Turn returns the index of the VIP to ask for, among count. It stays at one that is not answered, so a sender that
// has only some of the VIPs does not keep the others unserved.
func (m *Machine) Turn(count int) int { return m.unverified.answers % count }

// Answered reports that a hardware address which sends the packets has answered for the VIP of Turn.
func (m *Machine) Answered() {
	m.unverified.open = 0
	m.unverified.answers++
}

// holdsBack reports whether this director must not claim.
func (m *Machine) holdsBack(now time.Duration) bool {
	limit := missesOfFirst
	switch {
	case m.second() && m.applies(secondWaitsLonger):
		limit = missesOfSecond
	case m.unverified.answers > 0:
		limit = missesAfterAnswer
	}

	return m.suspects(now) && (m.unverified.open <= limit || !m.applies(needAnswers))
}

// second reports whether this director has the higher id. Unlike first, that does not depend on the peer's beacons.
func (m *Machine) second() bool { return m.self.ID > m.self.Peer }

// Occupied reports whether this director leaves the VIPs to a peer that it does not understand.
func (m *Machine) Occupied(now time.Duration) bool {
	return m.unverified.answers > 0 && m.holdsBack(now)
}
