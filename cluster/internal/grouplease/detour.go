package grouplease

// Two directors may not hear each other, while each has a majority. They could then neither compare their fitness nor
// agree on a move. So an ask for a director that does not answer also takes a detour through the voters that do. Its
// receiver learns from it, but promises nothing and does not answer: no lease rests on a detour.

// detour sends a copy of a to the director v through each voter that answers, unless v does.
func (m *Machine) detour(v *voter, a Ask) {
	if m.answers(v) || m.cfg.Witness || m.isWitness(v.id) || !m.applies(TakeDetour) {
		return
	}
	for _, via := range m.voters {
		if via.id != m.cfg.ID && m.answers(via) {
			m.cfg.Node.Detour(via.id, Detour{From: m.cfg.ID, To: v.id, Ask: a})
		}
	}
}

// answers reports whether v, which may be nil, has answered within a lease.
func (m *Machine) answers(v *voter) bool {
	return v != nil && v.arrived != 0 && m.now < v.arrived+m.cfg.Timing.Lease
}

// apart reports whether the asks between this node and d need a detour, in either direction.
func (m *Machine) apart(d *director) bool { return d.via != "" || !m.answers(m.voter(d.id)) }

// HandleDetour handles a detour that the node sender has sent. Its slots must be below slot.Count.
func (m *Machine) HandleDetour(sender string, t Detour) {
	m.begin()
	switch d := m.director(t.From); {
	case t.From == m.cfg.ID || m.voter(t.To) == nil || !m.sameVoters(t.Ask):
	case t.To != m.cfg.ID:
		if sender == t.From {
			m.cfg.Node.Detour(t.To, t)
		}
	case d != nil && m.now < d.direct+t.Ask.Usual/2 && m.applies(DirectFirst): // it would outdate the asks on a slow path
	default:
		m.hear(t.From, t.Ask, sender)
	}
	m.advance()
}

// Via returns the id of the voter through which this node hears a director, or "" if it hears it directly or not at all.
func (m *Machine) Via(director string) string {
	if d := m.director(director); d != nil && d.via != "" && m.cfg.Now() < d.arrived+d.ask.Usual {
		return d.via
	}
	return ""
}
