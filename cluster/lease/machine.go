package lease

import (
	"errors"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// ErrRefused means that a voter does not grant a request.
var ErrRefused = errors.New("lease refused")

// Raft is the part of raft's state that a Machine reads. The methods do not block.
type Raft interface {
	// Leads returns raft's term and whether this node leads in it.
	Leads() (term uint64, ok bool)
	// Follows reports whether this node is a follower and not a candidate.
	Follows() bool
	// Leader returns the id of the leader that this node follows, or "" if there is none.
	Leader() string
	// LastTerm and LastIndex return the term and the index of the newest entry in this node's log.
	LastTerm() uint64
	LastIndex() uint64
	// Voters returns the voters of the newest configuration, committed or not.
	Voters() []Voter
	// Sole reports whether this node is the only member. Non-voters count as members.
	Sole() bool
	// Pair reports whether the cluster has exactly two voters, this node and another
	// director, and whether that configuration is committed.
	Pair() bool
}

// A Voter is a member that votes.
type Voter struct {
	ID      string
	Witness bool // never the active director
}

// Node carries out the actions of a Machine. The methods must not block, and must not call the
// machine.
type Node interface {
	// Request sends a request to a voter. Its answer goes to Machine.Granted.
	Request(voter string, r Request)
	// Poll sends a poll to a voter. Its answer goes to Machine.Polled.
	Poll(voter string, round uint64, r PollRequest)
	// Hold reports that this node is guaranteed to hold the only lease until that time since boot; 0: this
	// node has no lease.
	Hold(until time.Duration)
	// Backed reports how long ago this node sent the lease requests that a majority has just
	// granted.
	Backed(took time.Duration)
	// Heard reports that this node has granted a request from the leader of that term. It is repeated while a
	// stretched lease runs; see Machine.Silence.
	Heard(leader string, term uint64)
	// Prepare prepares this node to serve. The node has been elected, and the former leader is still serving. The
	// node calls Machine.Prepared once it is ready, after limit at the latest.
	Prepare(term uint64, limit time.Duration)
	// Leave prepares the transfer target, which has asked for the lease, to take over from this node.
	// This node is still serving. It calls Machine.Left with the same term when the target is prepared. If
	// it has not done so by the time until, when the lease ends, the machine proceeds without it.
	Leave(term uint64, until time.Duration)
	// Release makes sure that this node has stopped serving after Hold(0). Then it calls
	// Machine.Released and, if this node has stopped, sends r to the other voters.
	Release(r Release)
	// Stand makes raft stand for election at once.
	Stand()
	// Reconsider makes this node check whether a fitter director should lead.
	Reconsider()
	// Tenure reports how this node got the lease, and later how the lease ended.
	Tenure(Tenure)
	// Name returns the name of the node with that id, or the id.
	Name(id string) string
}

// Config is the configuration of a Machine.
type Config struct {
	ID           string
	Timing       timing.Profile // with a lease
	Witness      bool           // never stands for election on its own
	Hold         bool           // extend the lease alone when the other voter of a pair is lost
	NoSuccession bool           // leave the succession of a lost leader to raft's timers
	// NotBefore is the time by which any lease granted by an earlier run of this node has
	// ended.
	NotBefore time.Duration
	Now       func() time.Duration // since boot
	Raft      Raft
	Node      Node
	// Gate decides whether another node may be granted a lease now, whose length is given without stretching. If so, it
	// calls grant, which reports whether the lease was granted, and returns true. Nil: always.
	Gate func(length time.Duration, grant func() bool) (allowed bool)
	// Longest returns the shortest Timing.Stretch of the other voters.
	// Nil: the lease never stretches.
	Longest func() time.Duration
	// Elected returns the newest term in which this node was elected. On a busy host, raft may have ended that
	// leadership before Advance is called. Nil: unknown.
	Elected func() uint64
}

// A Phase is the state of this node's lease during its term as leader.
type Phase string

// The phases; see the package comment.
const (
	Idle       Phase = "idle"       // this node does not lead
	Preparing  Phase = "preparing"  // elected; the former leader serves until this node is ready
	Requesting Phase = "requesting" // the voters have been asked, but no majority has granted the lease yet
	Held       Phase = "held"       // a majority has granted the lease
	Leaving    Phase = "leaving"    // this node is serving while the transfer target waits for the lease
	Releasing  Phase = "releasing"  // this node is releasing the lease for the transfer target
	Released   Phase = "released"   // the lease is not requested again in this term
	Closed     Phase = "closed"     // this node is shutting down
)

// A Machine is one node's part in the protocol, as a voter, as the leader and as a
// successor. Its methods must not be called concurrently. After each call the caller must check
// Next.
type Machine struct {
	*core
	grantor
	holder
	successor
	started time.Duration
	leader  string // id of the last leader that this node saw
}

// A holder is the state of the leader in term.
type holder struct {
	*core
	phase      Phase
	term       uint64
	since      time.Duration // when this node was seen to lead
	until      time.Duration // the end of the lease; 0: none was held in term
	served     time.Duration // the last argument of Node.Hold, in any term
	voters     knownVoters
	round      time.Duration // when the voters will be asked again
	transfer   *Transfer     // nil: none
	leaves     *Transfer     // the transfer that this node is carrying out in phase Leaving
	leavesBy   time.Duration // when that phase ends at the latest
	leaveUntil time.Duration // until then the lease is left to a fitter director
	muteUntil  time.Duration // no lease request is sent before this time
	changing   bool          // see BeginChange

	unreleased *Release      // that has failed; nil: none
	repeatAt   time.Duration // when it is tried again

	probes     probes
	deposed    time.Duration // when this node was seen not to lead any more; 0: it leads
	stoodAgain bool          // it has stood for election since
}

// A core holds the state shared by a node's roles.
type core struct {
	cfg         Config
	promise     promise
	fitness     damper
	tenures     tenures
	renewal     leasing.Renewal
	granted     time.Duration      // when this node last granted another node's request
	grantedLong bool               // that request was stretched
	next        time.Duration      // see Machine.Next
	due         time.Duration      // next, as Advance has left it
	others      map[string]Fitness // of the other directors by id, as reported by the leader
}

// releasedBy identifies the last leader that told this node that it had released its lease.
type releasedBy struct {
	id, why string
	term    uint64
}

// New returns the machine of a node that has just started.
func New(cfg Config) *Machine {
	c := &core{cfg: cfg, promise: promise{notBefore: cfg.NotBefore}, tenures: tenures{tell: cfg.Node.Tenure}, renewal: leasing.Renewal{Timing: cfg.Timing}}
	c.renewal.HasPermit = c.servesAlone
	return &Machine{
		core: c, grantor: grantor{core: c}, successor: successor{core: c}, started: cfg.Now(),
		holder: holder{core: c, phase: Idle, voters: newKnownVoters(cfg.ID)},
	}
}

// A Status is a view of a Machine. Times are since boot.
type Status struct {
	Phase         Phase
	Term          uint64                   // the last term in which this node led
	Until         time.Duration            // the end of its lease in that term; 0: none was held
	Granted       map[string]time.Duration // by voter: when the newest request that it has granted was sent
	PromisedTo    string                   // id of the leader to which this node has granted the lease; "": none
	PromisedUntil time.Duration
	Others        map[string]Fitness // of the other directors by id, as reported by the leader
}

// Status returns a copy.
func (m *Machine) Status() Status {
	return Status{
		Phase: m.phase, Term: m.term, Until: m.until, Granted: m.voters.grants(),
		PromisedTo: m.promise.leader, PromisedUntil: m.promise.until, Others: m.others,
	}
}

// Next returns when Advance must be called, if nothing else happens.
func (m *Machine) Next() time.Duration { return m.next }

// wake makes sure that Advance is called at that time or earlier.
func (c *core) wake(at time.Duration) { c.next = min(c.next, at) }

// interval is the time between two rounds of requests.
func (c *core) interval() time.Duration { return c.cfg.Timing.Interval() }

// servesAlone reports whether Config.Gate lets this node grant no lease now.
func (c *core) servesAlone() bool {
	return c.cfg.Gate != nil && !c.cfg.Gate(0, func() bool { return false })
}

// recently returns the time since which a voter must have granted a request to count as responsive.
func (c *core) recently(now time.Duration) time.Duration { return now - 2*c.cfg.Timing.Lease }

// Advance carries out the actions that are due. A leader requests the lease. A follower checks
// whether the leader is lost. Advance must also be called when raft's state has changed.
func (m *Machine) Advance() {
	now := m.cfg.Now()
	m.noteStall(now)
	m.next = now + m.cfg.Timing.Lease
	m.advance(now)
	m.due = max(m.next, now)
}

func (m *Machine) advance(now time.Duration) {
	m.retry(now)
	if m.phase == Closed {
		return
	}
	m.repeatRelease(now)
	if leader := m.cfg.Raft.Leader(); leader != "" && leader != m.leader {
		if m.leader = leader; leader != m.cfg.ID {
			m.tenures.leads(m.cfg.Node.Name(leader))
		}
	}
	term, leads := m.cfg.Raft.Leads()
	if leads {
		m.lead(now, term)
	}
	alone := m.extendAlone(now)
	if leads || alone || m.outlive(now) {
		return
	}
	if m.leave(now) {
		return
	}
	if m.HandsOver() {
		m.wake(m.served)
		return
	}
	m.abdicate(now)
	if leader := m.cfg.Raft.Leader(); leader != "" && leader != m.cfg.ID && m.phase != Releasing && m.phase != Released {
		m.phase = Idle
	}
	m.succeed(now)
}

// Close ends the lease. After that the machine sends no more requests, and grants none.
func (m *Machine) Close() {
	m.phase, m.closed = Closed, true
	m.tenures.lost(m.cfg.Now(), Tenure{Fall: Stopped})
	m.hold(0)
}

// SetFitness sets this node's fitness. The next messages report it to the other nodes.
// A barred node stops serving at once.
func (m *Machine) SetFitness(f Fitness) {
	now := m.cfg.Now()
	if f.Barred {
		f = f.Bounded()
	}
	if f.Barred && !m.fitness.now.Barred {
		m.tenures.lost(now, Tenure{Fall: Barred, Why: bounded(f.Why())})
		m.hold(0)
		m.wake(0)
	}
	if f.Dead && !m.fitness.now.Dead {
		m.round = 0
		m.wake(0)
	}
	if m.fitness.set(now, f) {
		m.cfg.Node.Reconsider()
	}
}

// Told returns this node's fitness as the other nodes hear it.
func (c *core) Told() Fitness {
	f := c.fitness.told
	f.Reasons = nil
	return f
}

// serve passes the lease, which has just been extended, to the node. A barred leader keeps the lease
// unused: its requests tell it when another director can serve, and let the voters notice its loss.
func (m *Machine) serve(now time.Duration) {
	if m.fitness.now.Barred {
		m.tenures.withheld = true
		return
	}
	m.tenures.leased(now)
	m.hold(m.until)
}

// hold calls Node.Hold.
func (m *Machine) hold(until time.Duration) {
	m.served = until
	m.cfg.Node.Hold(until)
}
