package grouplease

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// Never is the result of Machine.Next while there is nothing to wait for.
const Never time.Duration = math.MaxInt64

// A Machine is one node's part in the leases of all groups, as a voter and as a director. Its methods must not be called
// concurrently. After each call the caller must check Next.
type Machine struct {
	cfg     Config
	random  *rand.Rand
	started time.Duration
	now     time.Duration // when the current call began
	next    time.Duration // see Next
	due     time.Duration // next, as Advance has left it; 0: Never

	members []lease.Voter // as raft last returned them
	hash    uint64        // of their ids
	votes   bool          // this node is one of them
	change  change

	// As a voter.
	directors []*director // this node included
	owners    [slot.Count]owner
	tokens    uint64
	notes     notes

	// As a director.
	groups  [slot.Count]group
	known   slot.Set // by the last call of Set
	active  slot.Set // known, or not idle
	voters  []*voter
	renewal leasing.Renewal
	said    Ask      // the last one
	granted slot.Set // by a voter, since renew last looked
	newEcho bool     // a voter has a new token
	closed  bool
}

// New returns the machine of a node that has just started.
func New(cfg Config) *Machine {
	m := &Machine{
		cfg: cfg, random: rand.New(rand.NewPCG(cfg.Run, 0)), started: cfg.Now(), next: Never, tokens: cfg.Run,
		renewal: leasing.Renewal{Timing: cfg.Timing, Without: cfg.Without}, change: change{early: map[string]earlyAsk{}},
	}
	for i := range m.groups {
		m.groups[i] = group{Group: Group{Slot: slot.ID(i)}, phase: lease.Idle}
	}
	m.renewal.HasPermit = m.hasPermits
	m.recall()
	return m
}

// Set replaces this director's groups. Advance acts on them.
func (m *Machine) Set(groups []Group) {
	var known slot.Set
	for _, to := range groups {
		g := &m.groups[to.Slot]
		if to.Fitness.Barred {
			to.Fitness.Class, to.Fitness.Weights = lease.WitnessClass, lease.Weights{}
		}
		if !m.known.Has(g.Slot) {
			g.damped = lease.Fitness{Class: lease.MaxClass}
			g.damper = leasing.NewDamper(m.started, g.damped)
			g.damper.Without = m.cfg.Without
		}
		if g.Usable != to.Usable || g.Rank != to.Rank || g.Fitness.Dead != to.Fitness.Dead || !sameFitness(&g.Fitness, &to.Fitness) {
			m.next = 0
		}
		g.Group = to
		known |= slot.Of(g.Slot)
	}
	if known != m.known {
		m.known, m.active, m.next = known, m.active|known, 0
	}
}

// Next returns when Advance must be called, if nothing else happens.
func (m *Machine) Next() time.Duration { return m.next }

// Soon reports whether a node that is awake anyway should call Advance before Next.
func (m *Machine) Soon() bool { return m.cfg.Now() >= m.next-m.early() }

// early returns how long before its time a calm ask may be sent.
func (m *Machine) early() time.Duration { return m.cfg.Timing.CalmInterval() / 4 }

// wake makes sure that Advance is called at that time, unless it has passed.
func (m *Machine) wake(at time.Duration) {
	if at > m.now {
		m.next = min(m.next, at)
	}
}

// Advance carries out the actions that are due. It must also be called when the voters or a pair's permits have changed.
func (m *Machine) Advance() {
	m.begin()
	m.advance()
}

// begin must precede all changes of state.
func (m *Machine) begin() {
	m.now = m.cfg.Now()
	if m.renewal.Stalled(m.now, m.due) {
		for i := range m.owners {
			m.renewal.Excuse(&m.owners[i].excuse, m.now, m.owners[i].until)
		}
	}
	if members := m.cfg.Raft.Voters(); !slices.Equal(members, m.members) {
		m.setVoters(members)
	}
}

func (m *Machine) advance() {
	for again := true; again; {
		m.next = Never
		m.direct()
		again = m.ask() // before the asks of others are answered, so that this node has its own vote
		again = m.answer() || again
	}
	m.keepNote()
	if m.due = m.next; m.next == Never {
		m.due = 0
	}
}

// Close releases all leases, and takes no more. That is done when Wants is empty. The node goes on voting.
func (m *Machine) Close() {
	m.closed = true
	m.Advance()
}

// Wants returns the slots whose leases this node asks for, or has not released yet.
func (m *Machine) Wants() slot.Set { return m.said.Wants }

// Status returns this node's view of a slot.
func (m *Machine) Status(id slot.ID) Status {
	now, g := m.cfg.Now(), &m.groups[id]
	s := Status{Phase: g.phase, Heir: g.move.Heir}
	switch o := &m.owners[id]; {
	case g.serves(now):
		s.Until, s.Owner = g.until, m.cfg.ID
		s.Stretch = lease.StretchOf(&m.renewal, now)
	case now < o.until:
		s.Owner = o.id
	case now < o.until+m.cfg.Timing.Lease:
		s.Owner = o.heir
	}
	return s
}

// Serves reports whether a director's newest ask says that it serves the slot.
func (m *Machine) Serves(director string, id slot.ID) bool {
	d := m.director(director)
	return d != nil && d.ask.Holds.Has(id)
}

// Vacant reports whether a majority of the voters answers this node, and neither it nor they hear an owner of the slot.
func (m *Machine) Vacant(id slot.ID) bool {
	since := m.cfg.Now() - m.cfg.Timing.Lease
	return m.votes && m.answered() > max(since, 0) && m.Status(id).Owner == "" &&
		!slices.ContainsFunc(m.voters, func(v *voter) bool { return v.Busy.Has(id) && v.arrived > since })
}

// Told returns this node's fitness for a slot as the other nodes hear it.
func (m *Machine) Told(id slot.ID) lease.Fitness {
	if !m.known.Has(id) {
		return lease.Fitness{Class: lease.WitnessClass}
	}
	return m.groups[id].word.Fitness
}

// Heard returns what a director, which may be this node, has said about a slot. It returns false if it has not said so
// within half a lease.
func (m *Machine) Heard(director string, id slot.ID) (Word, bool) {
	d := m.director(director)
	if d == nil || d.word(id) == nil {
		return Word{}, false
	}
	return *d.word(id), d.fresh(m.cfg.Now())
}
