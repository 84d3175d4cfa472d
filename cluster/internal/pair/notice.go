package pair

import "time"

// A Notice says that an agent has ended, and that its fence is shut in all slots. Its host sends it, and keeps the next
// agent from starting until the Echo is known.
type Notice struct {
	Run  uint64        `json:"run,omitempty"` // the ID of the agent's twin.Run
	Echo time.Duration `json:"echo"`          // the receiver's clock, as told after the fence was shut
}

// Ended reports a Notice of the peer's host. The caller ticks next. This is rule 15.
func (m *Machine) Ended(now time.Duration, n Notice) {
	if n.Run == 0 || n.Echo > now || n.Run != m.peer.run && m.applies(sameRun) {
		return
	}
	// A run that did not serve may have been a copy, whose original does.
	if m.peer.State == Serving || !m.applies(ownerEnded) {
		m.vacated = n.Echo
	}
	m.ended, m.peer.State, m.peer.Class = n, Standby, NotReady
}

// PeerEnded reports whether the agent that was last heard is known to have ended.
func (m *Machine) PeerEnded() bool { return m.ended.Run != 0 }

// inherits reports whether this director may serve without a wait. The peer's next agent needs a grant, or a claim
// that began after the echo. That leaves this tick L/3 to send its beacon, and the beacon L/6 to arrive.
func (m *Machine) inherits(now time.Duration) bool {
	return m.vacated != never && !m.Suspended(now) && !m.otherServes(now) &&
		(now-m.vacated <= m.leases.shortest()/2 || !m.applies(freshEcho)) &&
		(m.granted < m.vacated || !m.applies(grantEndsNotice))
}
