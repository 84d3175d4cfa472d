package grouplease

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// A voter is what a director knows about one voter.
type voter struct {
	id string
	contact
	granted [slot.Count]time.Duration // by slot: when the newest ask that it has granted was sent; 0: none
	until   [slot.Count]time.Duration // by slot: the latest end of a lease that its grants allow; 0: none
}

// A contact is a voter's answer to the newest ask that it has answered.
type contact struct {
	Answer
	arrived time.Duration
}

// voter returns the voter with that id, or nil.
func (m *Machine) voter(id string) *voter {
	for _, v := range m.voters {
		if v.id == id {
			return v
		}
	}
	return nil
}

// answered returns the send time of the newest ask that a majority has answered, or 0.
func (m *Machine) answered() time.Duration {
	return leasing.OfMajority(m.voters, func(v *voter) time.Duration { return v.Sent })
}

// inTouch reports whether a majority has answered within a lease, however slowly.
func (m *Machine) inTouch() bool {
	at := leasing.OfMajority(m.voters, func(v *voter) time.Duration { return v.arrived })
	return m.votes && (at != 0 && m.now < at+m.cfg.Timing.Lease || !m.applies(InTouch))
}

// HandleAnswer handles an answer of the voter from.
func (m *Machine) HandleAnswer(from string, a Answer) {
	m.begin()
	m.count(from, a)
	m.advance()
}

func (m *Machine) count(from string, a Answer) {
	v := m.voter(from)
	if v == nil || a.Run != m.cfg.Run && m.applies(OwnAnswers) {
		return
	}
	if a.Sent >= v.Sent { // answers may arrive out of order
		m.newEcho = m.newEcho || a.Token != v.Token
		v.contact = contact{a, m.now}
		m.renewal.Heard(m.now, from)
		m.renewal.Answered(m.now, m.answered())
	}
	m.granted |= a.Granted
	for id := range (a.Granted & m.said.Wants).All() {
		if a.Sent > m.groups[id].since || !m.applies(FreshGrants) {
			v.granted[id], v.until[id] = max(v.granted[id], a.Sent), max(v.until[id], leasing.Until(a.Sent, a.Length))
		}
	}
}

// silent reports whether this node has nothing to say about any group.
func (m *Machine) silent() bool {
	return m.cfg.Witness || m.active == 0 && len(m.said.Words) == 0 && m.said.Wants == 0
}

// ask sends an ask to each voter, if one is due or this director has something new to say. It reports whether it did.
func (m *Machine) ask() bool {
	if m.silent() && m.now >= m.change.asksUntil {
		return false
	}
	r := &m.renewal
	a, newWords := m.compose()
	due, early := r.Asked+m.cfg.Timing.Interval(), time.Duration(0)
	if !slices.ContainsFunc(m.voters, m.needsRepeat) {
		// A node that is awake asks early, and its own timer is a little slower than the leader's. So all directors
		// fall into step with the leader's lease, and an idle node wakes once for both.
		calm := m.cfg.Timing.CalmInterval()
		due, early = r.Asked+calm+calm/32, m.early()
	}
	news := a.Voters != m.said.Voters || a.Wants != m.said.Wants || a.Holds != m.said.Holds || a.Shut != m.said.Shut ||
		newWords || !slices.Equal(a.Moves, m.said.Moves)
	if !news && !m.newEcho && m.now < due-early {
		m.wake(due)
		return false
	}
	a.Sent, a.Length = max(m.now, m.said.Sent+1), m.chooseLength(a.Wants)
	m.said, m.newEcho, r.Asked = a, false, m.now
	if !m.votes {
		return true
	}
	for _, v := range m.voters {
		if a.Echo = v.Token; v.id == m.cfg.ID {
			m.hear(v.id, a, "")
		} else {
			m.cfg.Node.Ask(v.id, a)
			m.detour(v, a)
		}
	}
	return true
}

// needsRepeat reports whether the last ask to v, or its answer, may be lost. A voter that answers late is rather
// overloaded, and a stretched lease can wait for it.
func (m *Machine) needsRepeat(v *voter) bool {
	slow := v.arrived-v.Sent > m.cfg.Timing.Interval() || m.now-v.arrived > m.cfg.Timing.Lease
	return v.Sent < m.said.Sent && (m.renewal.Stretched == 0 || !slow)
}

// compose returns what this director has to say, and whether its Words differ from the last ones.
func (m *Machine) compose() (a Ask, newWords bool) {
	said := m.said.Words
	a = Ask{Run: m.cfg.Run, Usual: m.cfg.Timing.Lease, Voters: m.hash, Words: said[:0]}
	if m.now >= m.cfg.NotBefore {
		a.Shut = slot.Set(1<<slot.Count - 1).Groups()
	}
	for id := range m.active.All() {
		g, bit := &m.groups[id], slot.Of(id)
		if g.wants() && (g.phase != lease.Releasing || m.applies(ShutFirst)) {
			a.Wants |= bit
			a.Holds = a.Holds.With(id, g.serves(m.now) || g.permit)
		}
		if g.shut {
			a.Shut |= bit
		}
		switch n := len(a.Words); {
		case !m.known.Has(id) || !g.Usable:
		case newWords:
			a.Words = append(a.Words, g.word)
		case n < len(said) && sameWord(&said[n], &g.word):
			a.Words = said[:n+1]
		default:
			a.Words, newWords = append(slices.Clone(a.Words), g.word), true
		}
		if g.move.Heir == "" && g.pleads == 0 {
			continue
		}
		if i := slices.IndexFunc(a.Moves, func(o Move) bool { return o.Heir == g.move.Heir && o.Why == g.move.Why }); i >= 0 {
			a.Moves[i].Slots |= bit
		} else {
			a.Moves = append(a.Moves, Move{Slots: bit, Heir: g.move.Heir, Why: g.move.Why})
		}
	}
	if m.now < m.cfg.DisplacedUntil && m.applies(OwnFence) {
		a.Shut = 0
	}
	return a, newWords || len(a.Words) != len(said)
}

// chooseLength returns the length of the ask that is sent now.
func (m *Machine) chooseLength(wants slot.Set) time.Duration {
	r, least := &m.renewal, m.cfg.Timing.Lease
	if wants == 0 {
		r.AskedUntil = 0
		return least
	}
	if m.cfg.Raft.Sole() {
		least = max(least, lease.SoleLease)
	}
	longest := least
	if r.Strained(m.now) {
		longest = m.longest()
	}
	r.ChooseLength(m.now, least, longest)
	return r.Length
}

func (m *Machine) longest() time.Duration { return m.renewal.Longest(len(m.voters), m.cfg.Longest) }

func sameWord(a, b *Word) bool {
	return a.Slot == b.Slot && a.Rank == b.Rank && a.Able == b.Able && a.Untried == b.Untried && a.Unanswered == b.Unanswered &&
		sameFitness(&a.Fitness, &b.Fitness)
}

// sameFitness compares what a Word carries.
func sameFitness(a, b *lease.Fitness) bool {
	if a.Class != b.Class || a.Preference != b.Preference || a.Weights != b.Weights || a.Barred != b.Barred {
		return false
	}
	if a.Failed == nil || b.Failed == nil {
		return a.Failed == b.Failed
	}
	return a.Failed.Recent == b.Failed.Recent && a.Failed.Class == b.Failed.Class && a.Failed.Weights == b.Failed.Weights
}
