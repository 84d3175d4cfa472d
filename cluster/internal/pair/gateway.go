package pair

import "time"

// askGap is the shortest time between requests to the gateway. The budget of ARP frames keeps room for that
// many: see arplimit.PairGap.
const askGap = 250 * time.Millisecond

// gateway is what a director knows of its gateway.
type gateway struct {
	asked    time.Duration // the last request
	answered time.Duration // the last answer
	counted  time.Duration // the last answer to a request made after the loss of mutual contact
	trusted  time.Duration // until then, an earlier answer stands in for one that askGap delays
}

// Ask reports whether to ask the gateway now: after L/3 without mutual contact, and then every L.
// The caller calls it after each Tick.
func (m *Machine) Ask(now time.Duration) bool {
	g, l := &m.gateway, m.Longest()
	if m.ignoresStandIn(now-m.heard < l/3) || now-m.mutual < l/3 || g.asked > m.mutual && now-g.asked < l {
		return false
	}
	if now-g.asked < askGap {
		// If this director called itself cut off meanwhile, its peer would not yield (rule 6).
		if g.asked <= m.mutual && g.answered >= g.asked {
			g.trusted = g.asked + askGap + l
		}
		return false
	}
	g.asked = now
	return true
}

// Gateway reports an answer of the gateway. Answers to requests from before the loss of mutual
// contact do not count: the fault that ended the contact may have cut off the gateway too.
func (m *Machine) Gateway(now time.Duration) {
	m.gateway.answered = now
	if m.gateway.asked > m.mutual || !m.applies(freshAnswer) {
		m.gateway.counted = now
	}
}

// ignoresStandIn is rule 20. A peer that is heard may just lack a stand-in, and must not be replaced as if it were deaf.
func (m *Machine) ignoresStandIn(hearsPeer bool) bool {
	return m.link.NoGateway && hearsPeer && m.applies(standInForSilence)
}

func (m *Machine) hearsGateway(now time.Duration) bool {
	if m.ignoresStandIn(m.hearsPeer(now)) {
		return false
	}
	g, l := &m.gateway, m.Longest()
	return g.counted > m.mutual && now-g.counted < 3*max(l, askGap) || now < g.trusted && now-m.mutual >= l/3
}
