package pair

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// Interval returns the usual time between ticks. It may change with each beacon heard.
func (m *Machine) Interval() time.Duration { return m.leases.shortest() / timing.Requests }

// Next returns when the next tick is due: after an Interval, or when a rule falls due. An earlier tick is safe.
// The caller calls it after Sent.
func (m *Machine) Next() time.Duration {
	next := min(m.ticked+m.Interval(), m.Latest())
	if ask := m.mutual + m.Longest()/3; ask > m.ticked {
		return min(next, ask)
	}
	return next
}

// Latest is Next for a calm director that expects to be woken anyway. It may put off a beacon and a question to the
// gateway by a quarter of an Interval, but no decision.
func (m *Machine) Latest() time.Duration {
	next := m.ticked + m.Interval()*5/4
	for _, due := range [...]time.Duration{m.heard + m.Longest()/2, m.quiet, m.listens, m.endOfWait()} {
		if due > m.ticked {
			next = min(next, due)
		}
	}
	return next
}

// Date returns the time for Meet, for a beacon that the tick at now has read. arrived is 0 if it is not known.
// However long a pause has delayed the tick, the beacon still counts in it (rule 4).
func (m *Machine) Date(now, arrived time.Duration) time.Duration {
	switch {
	case arrived == 0:
		return now - m.Interval()/2
	case m.applies(heedDelayed):
		arrived = max(arrived, now-m.Interval())
	}
	return min(arrived, now)
}

// startWait lets the wait begin with Sent: a pause may delay this tick's beacon.
func (m *Machine) startWait(now time.Duration) {
	m.waiting = forever
	if !m.applies(countFromSend) {
		m.waiting = now
	}
}

// endOfWait returns when the claim may become a permit, if nothing changes.
func (m *Machine) endOfWait() time.Duration {
	if m.own.State != Claiming || m.own.HearsPeer && m.peer.HearsPeer && m.peer.State != Standby && m.applies(awaitLoser) { // rule 8
		return forever
	}
	l := m.Longest()
	end := m.waiting + l + l/6 // rule 1: the claim's way to the peer, and the rest of its permit
	if !m.applies(fullWait) {
		end = m.waiting + l/2
	}
	if m.doubt && m.applies(waitInDoubt) { // rule 7
		end = max(end, m.sure+7*l)
	}
	// Rule 13. A peer that makes a permit of the lease at its very end needs the time to be heard.
	if m.applies(awaitPromise) {
		end = max(end, m.promised+2*l/3)
	}
	return end
}
