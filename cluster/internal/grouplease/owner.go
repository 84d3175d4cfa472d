package grouplease

import (
	"cmp"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// A group is a director's state for one slot.
type group struct {
	Group
	damper leasing.Damper[lease.Fitness]
	damped lease.Fitness // its last result
	word   Word
	permit bool // see Node.Permits

	pleads    time.Duration // since when this node, the owner, has been pleading; 0: it does not
	heardPlea time.Duration // since when it has heard another owner plead; 0: it does not

	phase    lease.Phase
	limit    time.Duration // when Preparing or Leaving ends at the latest; in Idle, the end of a pause
	since    time.Duration // the last ask before this node began to want the lease, or the voters changed
	until    time.Duration // the end of its last lease, unless the fence was shut earlier; 0: none since it began to want one
	patience leasing.Patience
	probed   time.Duration // the last ask before it gave up for lack of answers; 0: a majority has answered since

	ready    time.Duration // since when there has been something to serve, and a majority to ask; 0: not yet
	emptied  bool          // ready has been reset
	free     time.Duration // since when nobody has claimed the slot; 0: somebody does
	barredAt time.Duration // when this node was last barred

	move    Move          // that this node has announced; Heir "": none
	moveEnd time.Duration // it is called off then
	helps   bool          // its only reason is that the heir is fitter
	retry   time.Duration // no move to a fitter director begins earlier
	failed  int           // moves that have failed in a row

	shutting  bool // a call of Node.Release is running
	triedShut bool // there was one in this run
	shut      bool // one has succeeded

	tenure lease.Tenure // the current one, or the beginning of the next
}

func (g *group) wants() bool { return g.phase != lease.Idle && g.phase != lease.Preparing }

func (g *group) serves(now time.Duration) bool {
	return (g.phase == lease.Held || g.phase == lease.Leaving) && now < g.until
}

// open returns until when the fence may be open by this node's lease, or 0.
func (g *group) open() time.Duration {
	if g.until == 0 {
		return 0
	}
	return g.until + timing.FenceLateness
}

// direct does what is due for each of this director's groups.
func (m *Machine) direct() {
	inTouch, permits := m.inTouch(), m.cfg.Node.Permits()
	m.watch()
	for id := range m.active.All() {
		g := &m.groups[id]
		g.permit = permits.Has(id)
		if m.known.Has(id) {
			m.shutFormer(g)
		}
		m.judge(g, inTouch)
		for before := lease.Closed; g.phase != before; {
			before = g.phase
			m.step(g)
		}
		if !m.known.Has(id) && g.phase == lease.Idle {
			m.active = m.active.With(id, false)
			g.move = Move{}
		}
	}
}

// watch looks for strain, for as long as this node wants a lease.
func (m *Machine) watch() {
	r, until := &m.renewal, Never
	for id := range m.said.Wants.All() {
		if g := &m.groups[id]; g.until != 0 && g.phase != lease.Releasing {
			until = min(until, g.until)
		}
	}
	if until == Never {
		r.Backed, r.Stretched = 0, 0
		if m.said.Wants != 0 {
			r.Watch(m.now, 0, m.lastAnswered)
		}
		return
	}
	if m.now >= until { // late answers do not hide it
		r.Watch(m.now, until, m.lastAnswered)
	}
	r.Backed = max(r.Backed, m.answered())
	r.Watch(m.now, until, m.lastAnswered)
}

// obstacle returns how a tenure must end now, or "" if this node may serve g.
func (m *Machine) obstacle(g *group) (fall lease.Fall, why string) {
	switch {
	case m.closed:
		return lease.Stopped, ""
	case !m.known.Has(g.Slot):
		return lease.Given, "the group was deleted"
	case !g.Usable:
		return lease.Given, "the group has no address to serve"
	case g.Fitness.Barred:
		return lease.Barred, g.Fitness.Bounded().Why()
	case !m.votes:
		return lease.Given, "this director no longer votes"
	}
	return "", ""
}

// step does what is due in g's phase.
func (m *Machine) step(g *group) {
	if g.phase == lease.Idle {
		m.await(g)
		return
	}
	if g.phase == lease.Releasing {
		if m.wake(g.open()); m.now >= g.open() {
			g.phase, g.until = lease.Idle, 0
		} else if m.wake(g.limit); !g.shutting && m.now >= g.limit && m.applies(ReleaseAgain) { // the release has failed, and the lease may be long
			g.shutting = true
			m.cfg.Node.Release(g.Slot, g.move.Heir)
		}
		return
	}
	if fall, why := m.obstacle(g); fall != "" {
		m.abdicate(g, lease.Tenure{Fall: fall, Why: why})
		return
	}
	if g.phase == lease.Preparing {
		m.prepare(g)
		return
	}
	if m.granted.Has(g.Slot) {
		m.granted &^= slot.Of(g.Slot)
		m.renew(g)
	}
	switch {
	case g.phase == lease.Requesting:
		m.request(g)
	case g.phase == lease.Leaving && (m.now >= g.limit || m.now >= g.until):
		m.release(g, lease.Tenure{Fall: lease.Given, Heir: m.cfg.Node.Name(g.move.Heir), Why: g.move.Why})
	case g.phase == lease.Leaving:
		m.wake(g.limit)
	case m.now >= g.until:
		m.lapse(g)
	default:
		m.wake(g.until)
		m.handOver(g)
	}
}

// want begins to ask for g's lease. Earlier grants may have been released.
func (m *Machine) want(g *group) {
	g.phase, g.since, g.until, g.free, g.move = lease.Requesting, m.said.Sent, 0, 0, Move{}
	for _, v := range m.voters {
		if m.applies(FreshGrants) {
			v.granted[g.Slot], v.until[g.Slot] = 0, 0
		}
	}
	if g.patience.Ended(m.now) {
		g.patience = leasing.Patience{}
	}
	m.renewal.Begin(&g.patience, m.now)
}

// renew extends g's lease to the time that a majority has granted.
func (m *Machine) renew(g *group) {
	id, r := g.Slot, &m.renewal
	until := leasing.OfMajority(m.voters, func(v *voter) time.Duration { return v.until[id] })
	if until < g.until+leasing.Step || until <= m.now {
		return
	}
	if g.phase == lease.Held && m.now >= g.until {
		m.lapse(g)
	}
	if g.phase == lease.Requesting {
		g.phase = lease.Held
		m.beginTenure(g)
	}
	if r.Backed == 0 || g.until != 0 && m.now >= g.until {
		r.Backed = m.now
	}
	if len(m.voters) > 1 {
		r.NoteLength(m.now, until-leasing.OfMajority(m.voters, func(v *voter) time.Duration { return v.granted[id] }))
	} else { // lease.SoleLease is long, but no failover waits for it
		r.Stretched = 0
	}
	g.until = until
	r.Renewed(&g.patience, until)
	if g.phase != lease.Leaving { // which ends within the last Hold; a renewal would end the relay to the heir
		m.cfg.Node.Hold(id, until)
	}
}

// lapse handles a lease that has run out. This node goes on asking for it.
func (m *Machine) lapse(g *group) {
	silent, last, stalled := leasing.Silent(m.voters, m.cfg.ID, m.now-m.cfg.Timing.Lease/2,
		func(v *voter) (string, time.Duration) { return v.id, v.granted[g.Slot] })
	how := lease.Tenure{Fall: lease.Unheard, Since: last}
	for _, id := range silent {
		how.Silent = append(how.Silent, m.cfg.Node.Name(id))
	}
	if stalled {
		how.Fall = lease.Stalled
	}
	m.endTenure(g, how)
	g.phase, g.move, g.tenure = lease.Requesting, Move{}, lease.Tenure{Rise: lease.Resumption, Freed: g.until}
	m.cfg.Node.Hold(g.Slot, 0)
}

// request decides whether a director without a lease goes on asking for it.
func (m *Machine) request(g *group) {
	switch {
	case m.now < g.open():
		m.wake(g.open())
		return
	case g.permit:
		if g.patience.Ended(m.now) { // a peer that is gone strains nothing
			g.until = 0
		}
		return
	case m.named(g) && !m.owners[g.Slot].gone:
		m.renewal.Renewed(&g.patience, m.now)
		return
	case m.rival(g) || g.Fitness.Class == lease.WitnessClass:
	case !m.renewal.GivesUp(&g.patience, m.now):
		return
	case m.now-m.answered() >= m.cfg.Timing.Lease/2:
		g.probed = m.said.Sent
	default: // the votes may be split
		g.limit = m.now + time.Duration(m.random.Int64N(int64(m.cfg.Timing.Lease/2)))
	}
	g.phase, g.until, g.patience, g.word.Able = lease.Idle, 0, leasing.Patience{}, false
	m.cfg.Node.Hold(g.Slot, 0)
}

// abdicate stops serving g at once, and names an heir if there is one.
func (m *Machine) abdicate(g *group, how lease.Tenure) {
	if g.move.Heir == "" && g.serves(m.now) && m.known.Has(g.Slot) && g.Usable {
		m.name(g, m.bestOf(g, anyone), cmp.Or(how.Why, lease.AgentStops))
	}
	m.release(g, how)
}

// release ends g's lease early. The voters hear of that when the fence is shut.
func (m *Machine) release(g *group, how lease.Tenure) {
	m.endTenure(g, how)
	m.cfg.Node.Hold(g.Slot, 0)
	g.phase, g.limit, g.patience, g.failed = lease.Releasing, 0, leasing.Patience{}, 0
	g.moveEnd, g.shutting, g.word.Able = m.now+m.cfg.Timing.Lease, true, false
	m.cfg.Node.Release(g.Slot, g.move.Heir)
}

// Released must be called once for each call of Node.Release. If err is not nil, that call is repeated until the lease expires.
func (m *Machine) Released(id slot.ID, err error) {
	m.begin()
	g := &m.groups[id]
	if g.shutting = false; err == nil {
		g.shut, g.until, g.moveEnd = true, 0, m.now+m.cfg.Timing.Lease
	} else if g.phase == lease.Releasing {
		g.limit = min(m.now+m.cfg.Timing.Interval(), g.open())
	}
	m.advance()
}

func (m *Machine) beginTenure(g *group) {
	if o := &m.owners[g.Slot]; g.tenure.Rise == lease.Handover {
		g.tenure.Freed = min(o.until, m.now)
	}
	g.tenure.Leased = m.now
	m.cfg.Node.Tenure(g.Slot, g.tenure)
}

// endTenure reports how g's tenure has ended, if there is one.
func (m *Machine) endTenure(g *group, how lease.Tenure) {
	if t := g.tenure; t.Leased != 0 {
		how.Rise, how.Former, how.Reason, how.Freed, how.Stood, how.Leased = t.Rise, t.Former, t.Reason, t.Freed, t.Stood, t.Leased
		how.Ended = min(m.now, g.until)
		m.cfg.Node.Tenure(g.Slot, how)
	}
	g.tenure = lease.Tenure{}
}
