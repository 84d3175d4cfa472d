package pair

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

const ms = time.Millisecond

// A fault is seeded to show that the simulation finds it: a rule that the machine lacks, or a
// mistake of its caller.
type fault struct {
	without      rule
	drainsLate   bool // it decides before it empties the sockets
	noRecall     bool
	noPeerRecall bool
	noLock       bool // an agent can start while its host fetches the echo for a Notice
	released     bool // no fault: both hosts run 0.4.0
}

// A condition is that of one direction of a path.
type condition uint8

const (
	works condition = iota
	broken
	lossy
	late
	toClientsOnly // the clients hear the host, but its peer does not
)

// The paths of beacons. Lease requests and grants take the port.
const (
	port = iota
	link
	viaGateway
	paths
)

// The steps of a tick. A host can be paused before each of them.
const (
	readClock = iota
	decide
	send
	extend
	steps
)

// An arrival waits in a host's sockets from a true time on.
type arrival struct {
	at     time.Duration
	kind   int
	beacon Beacon // without a number, it is the gateway's answer
}

// The kinds of arrivals.
const (
	understood = iota
	overheard
	probeAnswer
)

// A leaseMessage is a request for the majority lease, its grant, or a step of a Notice.
type leaseMessage struct {
	at           time.Duration // true time
	to           *host
	grant        bool
	run          uint64        // of the leader
	sent, length time.Duration // by the leader's clock
	usual        time.Duration // the length when it is not stretched
	socket       uint64        // the run of the paused host in whose socket it waits; 0: none
	notice       Notice
	leg          int // of the notice; 0: it is none
}

// A host runs a Machine as the agent does.
type host struct {
	*Machine
	peer         *host
	id           int
	rate         float64
	offset       time.Duration
	lease        time.Duration // of the next run
	peerLease    time.Duration // on its disk
	class        uint8
	stretch      time.Duration // what it asks for under strain; 0: there is none
	leads        bool          // raft's choice is arbitrary: both may lead
	out          [paths]condition
	gatewayWorks bool
	older        bool   // it runs 0.4.0, which ticks evenly, begins its wait at a tick, and knows no Notice
	recalls      bool   // its next run knows when its promises to the peer end
	notice       Notice // for its next tick
	loan         Loan
	link         Link
	standIn      bool // without a gateway, a neighbour answers while gatewayWorks
	wary         bool // it has the rules that came after 0.6.0, unless it is older
	keeper       keeper
	breaks       int  // how often it has stopped serving
	rejects      bool // it does not understand its peer's beacons
	forger       forger
	losesProbes  int // of its next ones

	run    uint64
	dead   bool
	inbox  []arrival
	step   int
	read   time.Duration // the clock at the start of this tick
	beacon Beacon
	pause  time.Duration // the length of a pause that is due before the step stopAt
	stopAt int

	// By the host's clock.
	majority, backed, promisedSelf, promisedPeer time.Duration
	// True times.
	next, paused, fence time.Duration
	shuts               time.Duration // when a slow fence has shut after a release; 0: none is under way
	given               time.Duration // the result of that release
}

// A world is two hosts and the network between them, in simulated time.
type world struct {
	rng    *rand.Rand
	seeded fault
	lazy   bool // ticks come as late as Latest allows
	// listens is false for the releases up to 0.5.0, which claim at once.
	listens  bool
	trace    *strings.Builder
	now      time.Duration
	hosts    [2]*host
	messages []leaseMessage // by time
	longest  time.Duration  // of all leases in this world
	stretch  time.Duration  // the longest request in this world
	delay    time.Duration  // the longest on a path that works
	backdate bool           // the runner dates beacons to the middle of the last interval
	exact    bool           // it knows when they have arrived
	eager    bool           // it often ticks before that is due
	slow     bool           // the fences take up to two leases to shut after a release

	promised time.Duration // from when on the guarantee applies, if the network stays as it is
	pathsOK  [2]time.Duration
	routerOK [2]time.Duration
	twice    time.Duration // the last time that both served
	unserved time.Duration // the last time that neither did
	err      error

	clients *clients // nil: nobody follows the announcements
}

func newWorld(seed uint64, seeded fault, leases ...time.Duration) *world {
	w := &world{rng: rand.New(rand.NewPCG(seed, 1)), seeded: seeded, lazy: seed%7 == 3, longest: slices.Max(leases), delay: ms, twice: never}
	w.pathsOK, w.routerOK, w.promised = [2]time.Duration{never, never}, [2]time.Duration{never, never}, never
	for i := range w.hosts {
		h := &host{id: i, lease: leases[i%len(leases)], peerLease: w.longest, gatewayWorks: true, dead: true, wary: !seeded.released}
		h.rate = 1 + (w.rng.Float64()-0.5)/timing.Drift
		if w.rng.IntN(2) == 0 { // otherwise it has just booted
			h.offset = w.upTo(time.Hour)
		}
		h.next = w.upTo(h.lease / 6)
		w.hosts[i] = h
	}
	w.hosts[0].peer, w.hosts[1].peer = w.hosts[1], w.hosts[0]
	return w
}

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.rng.Int64N(int64(d))) }

func (h *host) clock(t time.Duration) time.Duration {
	return h.offset + time.Duration(float64(t)*h.rate)
}

// kill ends the agent for a time. The kernel keeps the fence.
func (w *world) kill(h *host, d time.Duration) {
	h.dead, h.next, h.paused, h.pause = true, w.now+d, 0, 0
}

func (w *world) start(h *host) {
	now, stored := h.clock(w.now), w.longest // the two began with one profile
	if h.Machine != nil {
		stored = h.Longest()
		h.peerLease = cmp.Or(h.Peer().Lease, h.peerLease)
	}
	h.run++
	h.Machine = New(h.lease, h.id == 0, now, h.run<<32)
	h.without, h.keeper = w.seeded.without, keeper{}
	h.self.ID, h.self.Peer = fmt.Sprint(h.id), fmt.Sprint(h.peer.id)
	if h.older || !h.wary {
		h.lacksFrom = shutUnheard
	}
	w.recall(h, stored)
	if w.listens && !h.older {
		h.Listen(now)
	}
	if !w.seeded.noPeerRecall {
		h.RecallPeer(h.peerLease)
	}
	h.dead, h.step, h.majority, h.backed, h.shuts = false, readClock, 0, 0, 0
	wait := max(w.longest, w.stretch)
	if !h.recalls {
		h.promisedPeer = now + wait
	}
	h.promisedSelf, h.recalls, h.notice = now+wait, false, Notice{}
	if w.stretch != 0 { // otherwise rule 13 would hide the faults of other rules
		h.Promised(h.promisedPeer)
	}
	h.inbox = slices.DeleteFunc(h.inbox, func(a arrival) bool { return a.at < w.now })
}

func (w *world) recall(h *host, lease time.Duration) {
	if !w.seeded.noRecall {
		h.Recall(lease)
	}
}

// run lets d pass.
func (w *world) run(d time.Duration) {
	for end := w.now + d; ; {
		h := w.hosts[0]
		if h.peer.next < h.next {
			h = h.peer
		}
		first := min(h.next, end)
		if len(w.messages) > 0 {
			first = min(first, w.messages[0].at)
		}
		switch {
		case w.clients != nil && w.clients.next() < first:
			w.advance(max(w.now, w.clients.next()))
			w.clients.step()
		case len(w.messages) > 0 && w.messages[0].at < min(h.next, end):
			m := w.messages[0]
			w.messages = slices.Delete(w.messages, 0, 1)
			w.advance(m.at)
			w.deliver(m)
		case h.next < end:
			w.advance(h.next)
			w.tick(h)
		default:
			w.advance(end)
			return
		}
	}
}

// advance moves the clock, and checks the guarantee for every moment on the way.
func (w *world) advance(to time.Duration) {
	a, b := w.hosts[0].fence, w.hosts[1].fence
	if both := min(a, b, to); both > w.now {
		w.twice = both
		if both > w.promised && w.err == nil {
			w.err = fmt.Errorf("both serve at %v, although the guarantee applies since %v", both, max(w.promised, 0))
		}
	}
	if max(a, b) < to {
		w.unserved = to
	}
	w.now = to
}

// rewire follows each change of the network, to find out from when on the guarantee applies.
func (w *world) rewire() {
	since := func(t *time.Duration, ok bool) {
		if *t = min(*t, w.now); !ok {
			*t = forever
		}
	}
	for i, h := range w.hosts {
		since(&w.pathsOK[i], h.out[port] == works || h.out[link] == works)
		since(&w.routerOK[i], h.gatewayWorks && !h.link.NoGateway)
	}
	var slower time.Duration
	if w.longest < askGap {
		slower = askGap
	}
	w.promised = 4*w.longest + min(max(w.pathsOK[0], w.pathsOK[1]),
		max(w.pathsOK[0], w.routerOK[0]+slower), max(w.pathsOK[1], w.routerOK[1]+slower))
}

func (w *world) heal() {
	for _, h := range w.hosts {
		h.out, h.gatewayWorks = [paths]condition{}, true
	}
	w.rewire()
}

// travel returns when a message arrives, if at all.
func (w *world) travel(c condition) time.Duration {
	switch {
	case c == broken || c == toClientsOnly || c == lossy && w.rng.IntN(2) == 0:
		return forever
	case c == late:
		return w.now + w.upTo(4*w.longest)
	}
	return w.now + w.upTo(w.delay)
}

func (w *world) tick(h *host) {
	if h.dead {
		w.start(h)
	}
	for ; h.step < steps; h.step++ {
		if h.pause > 0 && h.step == h.stopAt {
			h.next, h.paused, h.pause = w.now+h.pause, w.now+h.pause, 0
			return
		}
		switch h.step {
		case readClock:
			h.read = h.clock(w.now)
			h.Ended(h.read, h.notice)
			if h.notice = (Notice{}); h.older && h.waiting == forever {
				h.waiting = h.read
			}
		case decide:
			if !w.seeded.drainsLate {
				w.drain(h)
			}
			h.Majority(h.read, h.majority)
			h.SetLoan(h.loan)
			h.SetLink(h.link)
			h.beacon = h.Tick(h.read, h.class, h.read < h.backed)
			h.beacon.run, h.beacon.index = h.run, h.loan.Index
			if w.seeded.drainsLate {
				w.drain(h)
			}
		case send:
			w.send(h)
			w.lookOut(h)
		case extend:
			waiting := h.waiting
			if h.Sent(h.clock(w.now)); h.older {
				h.waiting = waiting
			}
			w.hold(h)
			if w.clients != nil {
				w.clients.follow(h)
			}
		}
	}
	if w.trace != nil {
		fmt.Fprintf(w.trace, "%v d%d %+v, fence %v, paths %v, gateway %v\n", w.now, h.id, h.beacon, h.fence, h.out, h.gatewayWorks)
	}
	h.step, h.next = readClock, w.now+w.untilTick(h)+w.upTo(h.Interval()/50)
	if now := h.clock(w.now); h.leads && now >= h.promisedPeer {
		length := max(h.own.Lease, h.stretch)
		h.promisedSelf = max(h.promisedSelf, now+length)
		w.post(leaseMessage{at: w.travel(h.out[port]), to: h.peer, run: h.run, sent: now, length: length, usual: h.own.Lease})
	}
}

func (w *world) untilTick(h *host) time.Duration {
	if h.older {
		return h.Interval()
	}
	next := h.Next()
	if w.lazy && next == h.ticked+h.Interval() && h.own.HearsPeer {
		next = h.Latest()
	}
	d := max(time.Duration(float64(next-h.clock(w.now))/h.rate), 0) + 1
	if w.eager && w.rng.IntN(4) == 0 {
		return w.upTo(d)
	}
	return d
}

func (w *world) drain(h *host) {
	heard, kept := h.read, 0
	if w.backdate {
		heard -= h.Interval() / 2
	}
	for i := range h.inbox {
		switch a := &h.inbox[i]; {
		case a.at > w.now:
			h.inbox[kept] = *a
			kept++
		case a.kind == probeAnswer:
			h.Answered()
		case a.kind == overheard, h.rejects && a.beacon.Number != 0:
			h.Overhear(h.read)
		case a.beacon.Number == 0:
			h.Gateway(h.read)
		case w.exact && !h.older:
			h.Hear(h.Date(h.read, h.clock(a.at)), a.beacon)
		default:
			h.Hear(heard, a.beacon)
		}
	}
	h.inbox = h.inbox[:kept]
}

func (w *world) send(h *host) {
	// Of the copies that arrive in time, only the first matters.
	first := forever
	for path, c := range h.out {
		if path == viaGateway && (h.read < h.backed || !h.routes() || !h.peer.routes()) {
			continue
		}
		if at := w.travel(c); c == late {
			h.peer.receive(at, h.beacon)
		} else {
			first = min(first, at)
		}
	}
	h.peer.receive(first, h.beacon)
	if h.Ask(h.read) && h.gatewayWorks && (!h.link.NoGateway || h.standIn) {
		h.receive(w.travel(works), Beacon{})
	}
}

func (h *host) routes() bool { return h.gatewayWorks && !h.link.NoGateway }

func (h *host) receive(at time.Duration, b Beacon) {
	if at != forever && !(h.dead && at < h.next) {
		h.inbox = append(h.inbox, arrival{at: at, beacon: b})
	}
}

// release begins a planned move.
func (w *world) release(h *host) {
	h.given, h.shuts = h.Release(h.clock(w.now)), w.now
	if w.slow {
		h.shuts += w.upTo(2 * w.longest)
	}
	h.leads, h.peer.leads, h.majority, h.backed = false, true, 0, 0
	h.fence = min(h.fence, h.shuts)
}

// hold sets the fence to the later of the permit and the majority lease.
func (w *world) hold(h *host) {
	if until := max(h.Until(), h.majority); until > 0 {
		h.fence = time.Duration(float64(until-h.offset)/h.rate) + timing.FenceLateness
	} else if h.until != never { // an earlier run's fence stays
		h.fence = min(h.fence, w.now+timing.FenceLateness)
	}
}

func (w *world) post(m leaseMessage) {
	if m.at == forever {
		return
	}
	i := len(w.messages)
	for i > 0 && w.messages[i-1].at > m.at {
		i--
	}
	w.messages = slices.Insert(w.messages, i, m)
}

func (w *world) deliver(m leaseMessage) {
	h := m.to
	now := h.clock(w.now)
	if h.shuts != 0 && w.now >= h.shuts {
		h.Shut(h.given)
		h.shuts = 0
	}
	switch {
	case m.leg == echoLeg:
		w.passNotice(m)
	case h.dead || m.socket != 0 && m.socket != h.run:
	case w.now < h.paused:
		m.at, m.socket = h.paused, h.run
		w.post(m)
	case m.leg != 0:
		w.passNotice(m)
	case m.grant:
		if until := m.sent + m.length - m.length/timing.Drift - timing.FenceLateness; m.run == h.run && until > max(now, h.majority) {
			h.majority, h.backed = until, min(until-m.usual/2, now+m.usual/2)
			h.Majority(now, until)
			w.hold(h)
		}
	case now >= h.promisedSelf && h.MayGrant(now):
		h.promisedPeer = max(h.promisedPeer, now+m.length)
		w.recall(h, m.usual)
		if m.length > m.usual {
			h.Promised(h.promisedPeer)
		}
		h.Granted(now)
		m.at, m.to, m.grant = w.travel(h.out[port]), h.peer, true
		w.post(m)
	}
}
