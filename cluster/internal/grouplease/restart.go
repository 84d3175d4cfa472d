package grouplease

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A restarted voter does not know what it has promised, and a restarted director does not know what its fence still lets
// pass. With stretching, it would take seconds to wait for the end of both. But a promise protects only its director,
// which can say that it no longer needs it: it shuts the fence of its earlier process, and reports that in an ask that is
// proven to be newer than the promise. A Note on disk tells the voter which directors it must hear from.

// notes is a voter's knowledge of its Note.
type notes struct {
	stored, storing Note          // the disk has one of them; they are equal unless a write is running
	writes          bool          // one is
	unknown         time.Duration // until then an earlier run's promise to any director may last
}

// recall assumes all promises that an earlier run may have made.
func (m *Machine) recall() {
	n := m.cfg.Note
	m.notes = notes{stored: n, storing: n, unknown: m.cfg.NotBefore}
	if n.Lease == 0 || !m.applies(RecallNote) {
		return
	}
	m.notes.unknown = min(m.cfg.NotBefore, m.started+n.Lease)
	for _, id := range n.Directors {
		d := &director{id: id, keep: m.cfg.NotBefore}
		for i := range d.former {
			d.former[i] = m.cfg.NotBefore
		}
		m.directors = append(m.directors, d)
	}
}

// changeProcess must be called when d is heard from another process than before.
func (m *Machine) changeProcess(d *director) {
	for id, until := range d.until {
		if m.applies(KeepFormer) {
			d.former[id] = max(d.former[id], until)
		}
	}
	m.tokens++
	d.until, d.answer.Token = [slot.Count]time.Duration{}, m.tokens
}

// endFormer leaves it to the process that has sent a whether d's former promises go on. An ask that repeats the token was
// sent after they were made, so they went to that process or an earlier one.
func (m *Machine) endFormer(d *director, a Ask) {
	if a.Echo != d.answer.Token && m.applies(NeedEcho) || !m.applies(EndFormer) {
		return
	}
	for id, until := range d.former {
		if until > m.now && (a.Shut.Has(slot.ID(id)) || !m.applies(NeedShut)) {
			if d.former[id] = 0; a.Wants.Has(slot.ID(id)) {
				d.until[id] = max(d.until[id], until)
			}
		}
	}
}

// shutFormer shuts the fence that an earlier process of this director may have left open for g.
func (m *Machine) shutFormer(g *group) {
	if !g.triedShut && m.now < m.cfg.NotBefore {
		g.triedShut, g.shutting = true, true
		m.cfg.Node.Release(g.Slot, "")
	}
}

// allowed returns for how long this voter may promise a lease of that length to a director.
func (m *Machine) allowed(director string, length time.Duration) time.Duration {
	for _, n := range []*Note{&m.notes.stored, &m.notes.storing} {
		if n.Lease != 0 && !slices.Contains(n.Directors, director) && len(m.voters) > 1 && m.applies(ObeyNote) {
			length = min(length, n.Lease)
		}
	}
	return length
}

// keepNote forgets the directors to which no promise can be left, and stores a note of the others.
func (m *Machine) keepNote() {
	m.directors = slices.DeleteFunc(m.directors, func(d *director) bool { return m.now >= d.keep })
	n := &m.notes
	ids := make([]string, 0, 8) // on the stack
	for _, d := range m.directors {
		if !d.witness { // after a restart, this voter would wait for its next ask
			ids = append(ids, d.id)
		}
	}
	slices.Sort(ids)
	same := n.stored.Lease == m.cfg.Timing.Lease && slices.Equal(n.stored.Directors, ids) && n.stored.Run == m.said.Run && n.stored.Voters == m.said.Voters
	if same || n.writes || len(ids) == 0 || m.now < n.unknown || !m.votes {
		return
	}
	n.storing, n.writes = Note{Lease: m.cfg.Timing.Lease, Directors: append([]string(nil), ids...), Run: m.said.Run, Voters: m.said.Voters}, true
	m.cfg.Node.Store(n.storing)
}

// Stored must be called when the argument of Node.Store is on disk.
func (m *Machine) Stored() {
	m.notes.stored, m.notes.writes = m.notes.storing, false
	m.Advance()
}
