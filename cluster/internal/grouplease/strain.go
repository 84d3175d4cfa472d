package grouplease

import "time"

// Met is like lease.Machine.Met.
func (m *Machine) Met(id string, run uint64, age time.Duration) {
	m.renewal.Met(m.cfg.Now(), age, id, run)
}

// Unplugged is like lease.Machine.Unplugged.
func (m *Machine) Unplugged(id string, age, began, ended time.Duration) {
	m.renewal.Unplugged(m.cfg.Now(), age, id, began, ended)
}

// hasPermits reports whether this node is half of a pair that serves groups by its permits.
func (m *Machine) hasPermits() bool { return m.cfg.Node.Permits()&m.said.Wants != 0 }

// lastAnswered returns when the newest ask that a node has answered was sent, and whether that node votes.
func (m *Machine) lastAnswered(id string) (sent time.Duration, votes bool) {
	if v := m.voter(id); v != nil {
		return v.Sent, true
	}
	return 0, false
}
