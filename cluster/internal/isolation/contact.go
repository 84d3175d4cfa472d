package isolation

import "time"

// A Contact says when an interface that misses its gateway or all its peers is last known to have worked. It needs no
// verdict, and moves nothing.
type Contact struct {
	Link string
	// Last is by the clock of Round.Now.
	Last time.Duration
	// Lost means that nothing is heard there, although a gateway used to answer.
	Lost bool
}

// Doubts returns the last contact of each interface that may have lost its network.
func (m *Machine) Doubts() (list []Contact) {
	for _, l := range m.links {
		if l.rounds == 0 || l.gatewayAnswers(m.now) {
			continue
		}
		deaf, routed, last := len(l.contacts(m.now)) == 0, l.provenGateway().IsValid(), l.reached
		if !deaf && !routed {
			continue
		}
		for _, at := range l.peers {
			if deaf {
				// A frame is read in the round after it has arrived.
				last = max(last, at-Interval)
			}
		}
		allAsked := l.waiting != never && m.now-l.waiting > frameLife*time.Duration(len(l.gateways))
		list = append(list, Contact{Link: l.name, Last: m.last - (m.now - last), Lost: deaf && routed && allAsked})
	}
	return list
}
