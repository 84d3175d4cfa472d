package grouplease

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// A director is what a voter has heard from one director, and what it has promised to it.
type director struct {
	id      string
	ask     Ask               // the newest one; zero: none
	arrived time.Duration     // when that arrived
	via     string            // id of the voter that has passed it on; "": it came directly
	direct  time.Duration     // when any ask last came directly
	witness bool              // it asks only for Answer.Settled
	words   [slot.Count]uint8 // by slot: the index in ask.Words, plus 1
	answer  Answer            // to ask
	unsent  bool              // answer has changed

	until  [slot.Count]time.Duration // the ends of the promises to the process that has sent ask
	former [slot.Count]time.Duration // the same for its other processes, and for earlier runs of this voter
	keep   time.Duration             // no promise lasts longer
}

// fresh reports whether d is being heard.
func (d *director) fresh(now time.Duration) bool { return now < d.arrived+d.ask.Usual/2 }

// word returns what d says about a slot, or nil.
func (d *director) word(id slot.ID) *Word {
	if d.words[id] == 0 {
		return nil
	}
	return &d.ask.Words[d.words[id]-1]
}

// move returns the move that d has announced for a slot, or the zero Move.
func (d *director) move(id slot.ID) Move {
	for _, move := range d.ask.Moves {
		if move.Slots.Has(id) {
			return move
		}
	}
	return Move{}
}

// An owner is the last director that was heard to serve a slot.
type owner struct {
	id     string        // "": none
	run    uint64        // its process
	until  time.Duration // the end of its lease, by this node's clock
	heard  time.Duration // when it last said that it serves
	long   bool          // that lease is stretched
	gone   bool          // it has given the lease up
	meant  bool          // it meant to: nothing has struck it
	heir   string        // id of the director that it has named; "": none
	why    string
	excuse leasing.Excuse
}

// excused returns until when this node's own stall may be the reason why it does not hear o, or why o has given up.
func (o *owner) excused() time.Duration {
	if o.id == "" || o.meant {
		return 0
	}
	return o.excuse.Until
}

// director returns the director with that id, or nil.
func (m *Machine) director(id string) *director {
	for _, d := range m.directors {
		if d.id == id {
			return d
		}
	}
	return nil
}

// HandleAsk handles an ask of the director from. Its slots must be below slot.Count.
func (m *Machine) HandleAsk(from string, a Ask) {
	m.begin()
	m.hear(from, a, "")
	m.advance()
}

// hear takes an ask, and ends the promises that it releases. via is "" unless it has taken a detour.
func (m *Machine) hear(from string, a Ask, via string) {
	if !m.sameVoters(a) {
		m.keepEarly(from, a)
		return
	}
	if m.voter(from) == nil && m.applies(SameVoters) {
		return
	}
	d := m.director(from)
	if d == nil {
		d = &director{id: from, witness: m.isWitness(from)}
		m.directors = append(m.directors, d)
	}
	if via == "" {
		d.direct = m.now
	}
	switch {
	case d.arrived == 0 || a.Run != d.ask.Run:
		if d.fresh(m.now) { // a late message, or a copy of that director
			return
		}
		m.changeProcess(d)
	case a.Sent <= d.ask.Sent && m.applies(NewerAsk):
		if a.Sent == d.ask.Sent && via == "" { // the answer may be lost, or the detour was faster
			d.unsent, d.via = true, ""
		}
		return
	}
	m.endFormer(d, a)
	for id := range (d.ask.Wants &^ a.Wants).All() {
		d.until[id] = 0
	}
	d.ask, d.via, d.arrived, d.keep, d.words = a, via, m.now, max(d.keep, m.now+timing.MaxLease), [slot.Count]uint8{}
	for i := range a.Words {
		d.words[a.Words[i].Slot] = uint8(i + 1)
	}
	d.answer, d.unsent = Answer{Run: a.Run, Sent: a.Sent, Length: m.allowed(from, a.Length), Token: d.answer.Token, Settled: m.settled()}, true
	m.noteOwners(d)
}

func (m *Machine) sameVoters(a Ask) bool { return a.Voters == m.hash || !m.applies(SameVoters) }

func (m *Machine) isWitness(id string) bool {
	return slices.ContainsFunc(m.members, func(v lease.Voter) bool { return v.ID == id && v.Witness })
}

// noteOwners records which slots d serves, and which it has given up.
func (m *Machine) noteOwners(d *director) {
	for id := slot.ID(1); id < slot.Count; id++ {
		o := &m.owners[id]
		if d.ask.Holds.Has(id) {
			*o = owner{id: d.id, run: d.ask.Run, heard: m.now, until: m.now + d.ask.Length, long: d.ask.Length > d.ask.Usual, excuse: o.excuse}
		}
		if o.id != d.id || o.gone {
			continue
		}
		move, w := d.move(id), d.word(id)
		o.heir, o.why = move.Heir, move.Why
		if !d.ask.Wants.Has(id) && d.former[id] <= m.now {
			o.until, o.gone = min(o.until, m.now), true
			if v := m.voter(d.id); v != nil { // after a crash, no newer answer comes
				v.Busy = v.Busy.With(id, false)
			}
			o.meant = d.ask.Run == o.run && (o.heir != "" || w == nil || w.Fitness.Class == lease.WitnessClass)
		}
	}
}

// answer promises what the directors' newest asks may have by now, and sends the answers that have changed. It reports
// whether this node has answered itself.
func (m *Machine) answer() (own bool) {
	if !m.votes {
		return false
	}
	for _, d := range m.directors {
		end := d.arrived + d.answer.Length
		if d.ask.Holds != 0 {
			m.wake(d.arrived + d.ask.Length) // to notice a stall
		}
		if m.now >= end || d.via != "" && m.applies(OnlyDirect) || !m.sameVoters(d.ask) {
			continue
		}
		before := d.answer
		for id := range (d.ask.Wants &^ d.answer.Granted).All() {
			m.promise(d, id, end)
		}
		d.answer.Busy = m.busy(d)
		if !d.unsent && d.answer == before {
			continue
		}
		if d.unsent = false; d.id == m.cfg.ID {
			m.count(d.id, d.answer)
			own = true
		} else {
			m.cfg.Node.Answer(d.id, d.answer)
		}
	}
	return own
}

// promise promises a slot to d until end, if nothing forbids that. The director counts its lease from before its ask
// arrived, so a longer promise would only delay the successor.
func (m *Machine) promise(d *director, id slot.ID, end time.Duration) {
	if w := d.word(id); w != nil && w.Unanswered && d.id != m.cfg.ID && m.applies(SpareClaim) {
		return
	}
	free := max(m.bound(id, d.id), d.former[id])
	if o := &m.owners[id]; o.id != d.id && d.until[id] <= m.now {
		free = max(free, o.excused())
		if heir := m.director(m.heir(id)); heir != nil && heir != d && heir.fresh(m.now) && heir.ask.Wants.Has(id) {
			return
		}
	}
	if m.now < free {
		m.wake(free)
		return
	}
	if d.id == m.cfg.ID {
		d.grant(id, end)
	} else {
		m.cfg.Node.Gate(id, d.ask.Usual, func() bool { d.grant(id, end); return true })
	}
}

func (d *director) grant(id slot.ID, end time.Duration) {
	d.until[id] = max(d.until[id], end)
	d.answer.Granted |= slot.Of(id)
}

// busy returns the slots that another director than to serves. to may not hear that one.
func (m *Machine) busy(to *director) (busy slot.Set) {
	for _, d := range m.directors {
		if d != to && d.fresh(m.now) {
			busy |= d.ask.Holds
		}
	}
	return busy
}

// bound returns until when this node's promises to others forbid a lease of that slot for the director with that id.
func (m *Machine) bound(id slot.ID, director string) time.Duration {
	until := m.notes.unknown
	for _, d := range m.directors {
		if d.id != director && m.applies(OnePromise) {
			until = max(until, d.until[id], d.former[id])
		}
	}
	return until
}

// Bound returns the end of this node's promises of a slot to other nodes, those of earlier runs included.
func (m *Machine) Bound(id slot.ID) time.Duration { return m.bound(id, m.cfg.ID) }

// BoundAll returns the end of all promises and leases of this node. Its next run must not have an earlier NotBefore.
func (m *Machine) BoundAll() (until time.Duration) {
	for id := slot.ID(1); id < slot.Count; id++ {
		until = max(until, m.bound(id, ""), m.groups[id].open())
	}
	return until
}
