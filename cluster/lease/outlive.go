package lease

import "time"

// Raft ends a leadership after a stall or a few lost TCP segments, long before a stretched lease ends. The lease
// needs no leadership, only a term in which no other node was elected: the voters treat its holder like a leader
// that has not heard the news. So the holder keeps serving, renews the lease while it is under strain, and stands
// for election again. If it is not elected although the strain has passed, the lease runs out.

// Outlives reports whether this node serves on the lease of a term, whether or not it still leads.
func (h *holder) Outlives() bool {
	return h.cfg.Now() < h.served && h.phase == Held && h.unrivalled()
}

// unrivalled reports whether this node knows of no other leader since its term, and has helped elect none. The
// voters that it knows are then still those of its term.
func (h *holder) unrivalled() bool {
	p, term := &h.promise, h.newestTerm()
	if !h.asking() || h.fitness.now.Barred || p.leader != h.cfg.ID || max(p.pending, p.floor) > term || !p.applies(outlive) {
		return false
	}
	leader := h.cfg.Raft.Leader()
	return leader == h.cfg.ID || leader == "" && h.cfg.Raft.LastTerm() <= term
}

// newestTerm returns the newest term in which this node was elected.
func (h *holder) newestTerm() uint64 {
	if h.cfg.Elected == nil || !h.promise.applies(missedElection) {
		return h.term
	}
	return max(h.term, h.cfg.Elected())
}

// mayRenew reports whether grants count in m.term.
func (h *holder) mayRenew() bool {
	if term, leads := h.cfg.Raft.Leads(); leads {
		return term == h.term && h.asking()
	}
	return h.deposed != 0 && h.transfer == nil && h.unrivalled()
}

// outlive goes on with the term of this node, which no longer leads. It returns false when that is over.
func (m *Machine) outlive(now time.Duration) bool {
	if m.transfer != nil || !m.unrivalled() {
		return false
	}
	if term := m.newestTerm(); term != m.term {
		m.beginTerm(now, term)
	}
	if m.deposed == 0 {
		m.deposed = now
		m.renewal.NoteDeposal(now)
	}
	if now >= m.served { // a deposed transfer target must stop taking relayed packets
		m.hold(0)
	}
	switch {
	case now >= m.until && (!m.renewal.Troubled(now) || m.longest() == m.cfg.Timing.Lease): // only probes can end a lapse
		return false
	case !m.renewal.Troubled(now):
		m.wake(m.until)
		return true
	}
	m.lead(now, m.term)
	// Fresh grants show that the voters are there. Should this election fail, raft's timers go on.
	if !m.stoodAgain && m.voters.backedSince(m.cfg.Raft.Voters()) >= m.deposed && now < m.until && m.cfg.Raft.Follows() {
		m.stoodAgain = true
		m.cfg.Node.Stand()
	}
	return true
}

// abdicate ends the term of this node. The next leader should not wait for a long lease that nobody uses.
func (m *Machine) abdicate(now time.Duration) {
	m.noteEnd(now)
	m.hold(0)
	if !m.asking() || !m.renewal.BoundsLong(now) || !m.promise.applies(releaseLong) {
		return
	}
	if now < m.until && m.promise.applies(awaitTheShut) {
		m.phase, m.renewal.AskedUntil = Releasing, 0
		m.cfg.Node.Release(Release{Term: m.term, Sent: now})
		return
	}
	m.beginProbes(now)
	m.probe(now)
}
