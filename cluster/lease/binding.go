package lease

import "time"

// A restarted voter does not know what it has promised, so it grants nothing for as long as its longest lease. With
// stretching that would take seconds. But a voter makes long promises only in a term that raft has on disk, and a term
// has one leader. So a note of that leader, written at leisure, holds for as long as raft's term stays the same.

// A Binding says that, while raft's term is Term, only Leader may have a promise that is longer than Lease.
type Binding struct {
	Term   uint64        `json:"term"`
	Leader string        `json:"leader"`
	Lease  time.Duration `json:"lease"`
}

// Binding returns what the next run may pass to Recall. It returns false if there is nothing new to store: this
// node has no promise in raft's term, is still bound to any node by its last run, or does not keep the rule above, because its leases do not stretch.
func (g *grantor) Binding() (Binding, bool) {
	p := &g.promise
	term, _ := g.cfg.Raft.Leads()
	if g.cfg.Timing.Stretch == 0 || p.leader == "" || p.term != term || g.cfg.Now() < p.notBefore {
		return Binding{}, false
	}
	return Binding{Term: p.term, Leader: p.leader, Lease: g.cfg.Timing.Lease}, true
}

// Recall tells a new Machine the Binding of the last run, and the term that raft had stored when that run ended.
// It returns what must be stored instead before the machine runs, which may be the zero Binding.
func (m *Machine) Recall(b Binding, raftTerm uint64) Binding {
	p := &m.promise
	if b.Term != raftTerm && p.applies(sameTerm) || !p.applies(recallBinding) {
		return Binding{}
	}
	if short := m.started + b.Lease; short < p.notBefore {
		p.leader, p.term, p.until, p.earlier, p.notBefore = b.Leader, b.Term, p.notBefore, p.notBefore, short
		m.noted = p.until // its end says nothing about the leader
	}
	if m.cfg.Timing.Stretch == 0 { // see Binding
		return Binding{}
	}
	b.Lease = max(b.Lease, m.cfg.Timing.Lease)
	return b
}

// Bound returns until when this node's promises, also those of earlier runs, forbid a lease for the node with that id.
func (g *grantor) Bound(id string) time.Duration { return g.promise.binds(0, id) }

// awaitsTerm reports whether r must wait until raft has stored its term.
func (g *grantor) awaitsTerm(r Request, raftTerm uint64) bool {
	return g.cfg.Timing.Stretch != 0 && r.Length > g.cfg.Timing.Lease && r.Term > raftTerm && g.promise.applies(durableTerm)
}
