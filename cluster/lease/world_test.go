package lease

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

const ms = time.Millisecond

// A world is a cluster in simulated time: machines with a raft, a clock and a fence each, and a
// network between them. A given seed always produces the same schedule.
type world struct {
	rng     *rand.Rand
	now     time.Duration // true time
	events  []event       // the next one is last
	nodes   []*host
	cut     map[[2]string]time.Duration // by sender and receiver: nothing arrives until this time
	lost    map[[2]string]time.Duration // the same for lease requests alone
	slow    map[string]delay            // by receiver
	noRaft  map[string]time.Duration    // by receiver: a firewall lets only lease messages in until this time
	stuck   bool                        // a fence may miss every order to shut early, except that of a release
	jammed  time.Duration               // until then no release shuts a fence
	without rule
	disk    time.Duration // the longest write of a binding
	loss    float64       // of all messages
	late    float64       // share of the datagrams that arrive late
	strike  func()        // injects one fault
	seeded  fault
	bad     []string // broken promises
	owners  []string // in order
	trace   *strings.Builder
}

// A delay is a queue in front of a host.
type delay struct{ by, until time.Duration }

// A fault is seeded to show that the simulation finds it.
type fault string

const (
	countFromAnswer fault = "the lease counts from the answer"
	forgetPromises  fault = "a restarted voter forgets its promises"
	ignorePromise   fault = "a voter grants in spite of a promise"
	lateFence       fault = "the fence is later than the lease allows for"
	releaseEarly    fault = "the lease is released before the fence is shut"
	receiveLong     fault = "the next owner admits relayed packets for longer than a lease"
	extendAlways    fault = "half of a pair extends its lease while the other half leads"
)

// An event is something that happens at a true time.
type event struct {
	at time.Duration
	do func()
}

// after schedules do. Events of the same time keep their order. Most events are due soon, so a sorted
// list is faster than a heap.
func (w *world) after(d time.Duration, do func()) {
	i := len(w.events)
	for i > 0 && w.events[i-1].at <= w.now+d {
		i--
	}
	w.events = slices.Insert(w.events, i, event{w.now + d, do})
}

func (w *world) run(until time.Duration) {
	for n := len(w.events); n > 0 && w.events[n-1].at <= until; n = len(w.events) {
		e := w.events[n-1]
		w.events, w.now = w.events[:n-1], e.at
		e.do()
	}
	w.now = until
}

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.rng.Int64N(int64(d) + 1)) }

// tempt is called when something is half done. The next fault often comes then.
func (w *world) tempt() {
	if w.strike != nil && w.rng.IntN(6) == 0 {
		w.after(w.upTo(2*ms), w.strike)
	}
}

func (w *world) log(format string, args ...any) {
	if w.trace != nil {
		fmt.Fprintf(w.trace, "%9.3f ", float64(w.now)/float64(ms))
		fmt.Fprintf(w.trace, format+"\n", args...)
	}
}

// deposed is how long a transfer target that was deposed before it had the lease may keep accepting
// packets that the former owner relays: until its fence is shut.
const deposed = 2 * ms

// A host is one node of a world.
type host struct {
	// unplugged is when its carrier was last lost, and when it returned.
	unplugged [2]time.Duration

	w       *world
	id      string
	profile timing.Profile
	hold    bool
	witness bool
	fitness Fitness
	rate    float64       // of its clock
	offset  time.Duration // of its clock

	// On disk.
	term     uint64
	votedFor string
	log      []entry
	promised time.Duration // the longest lease that it may grant
	former   time.Duration // a longer one of an earlier run
	binding  Binding
	storing  bool // a newer binding

	// Process state.
	run        int // counts the processes
	up         bool
	stopped    time.Duration // until then the process does not run
	machine    *Machine
	askedUntil time.Duration // the latest end that a request has asked for
	raft
	armed time.Duration // when Advance is called, by its clock

	// Kernel state. It outlives the process.
	open        time.Duration // true time until which the fence lets packets pass
	reliable    time.Duration // the same, if it shuts as early as it may
	receives    time.Duration // true time until which it admits packets that the owner from relays
	from        *host
	receivesFor time.Duration // the length of its lease when it began to admit them
}

// clock returns the time since boot.
func (h *host) clock() time.Duration { return h.offset + time.Duration(float64(h.w.now)*h.rate) }

// trueTime returns when the clock shows c.
func (h *host) trueTime(c time.Duration) time.Duration {
	return time.Duration(float64(c-h.offset) / h.rate)
}

// do runs f in the current process, when it is not stopped, and then the actions that the
// machine requests.
func (h *host) do(f func()) {
	if !h.up {
		return
	}
	if h.stopped > h.w.now {
		h.after(h.stopped-h.w.now, f)
		return
	}
	if h.w.seeded == extendAlways && h.machine.phase == Held {
		h.machine.promise.leader, h.machine.promise.floor = h.id, 0
	}
	if h.fitness.Barred != h.machine.fitness.now.Barred {
		h.machine.SetFitness(h.fitness)
	}
	if h.fitness.Barred && h.machine.served != 0 {
		h.w.bad = append(h.w.bad, h.id+" keeps serving although it is barred")
	}
	f()
	if h.machine.tenures.open() && h.machine.served == 0 {
		h.w.bad = append(h.w.bad, h.id+" has given up its lease, but its tenure goes on")
	}
	h.storeBinding()
	h.arm()
}

func (h *host) after(d time.Duration, f func()) {
	run := h.run
	h.w.after(d, func() {
		if h.run == run {
			h.do(f)
		}
	})
}

// arm schedules Advance for the time that the machine requests.
func (h *host) arm() {
	next := h.machine.Next()
	if h.armed != 0 && h.armed <= next {
		return
	}
	h.armed = next
	h.after(max(h.trueTime(next)-h.w.now, 0)+time.Microsecond, func() {
		if h.armed == next {
			h.armed = 0
			h.machine.SetFitness(h.fitness)
			h.machine.Advance()
		}
	})
}

// send delivers do to the process that runs at to when the message arrives. Messages may
// be reordered.
func (h *host) send(to string, do func(*host)) {
	w := h.w
	delay := 50*time.Microsecond + w.upTo(500*time.Microsecond)
	if w.rng.Float64() < w.loss { // TCP retransmits it
		delay += 200 * ms
	}
	if queue := w.slow[to]; queue.until > w.now {
		delay += queue.by
	}
	if end := w.cut[[2]string{h.id, to}]; end > w.now {
		if w.rng.IntN(2) == 0 {
			return
		}
		delay += end - w.now
	}
	w.after(delay, func() {
		if peer := w.host(to); peer != nil {
			peer.do(func() { do(peer) })
		}
	})
}

// datagram delivers do like send, but it may lose the message, or deliver it two leases late.
func (h *host) datagram(to string, do func(*host)) {
	switch w := h.w; {
	case w.rng.Float64() < w.loss:
	case w.rng.Float64() < w.late:
		w.after(w.upTo(2*h.profile.Lease), func() { h.send(to, do) })
	default:
		h.send(to, do)
	}
}

// ask delivers do by datagram, and also over TCP if no answer has arrived when the next request is due.
// do gets the function that sends the answer.
func (h *host) ask(to string, answered *bool, do func(peer *host, answer func(func(*host)))) {
	h.datagram(to, func(peer *host) { do(peer, func(f func(*host)) { peer.datagram(h.id, f) }) })
	h.after(h.profile.Interval(), func() {
		if !*answered {
			h.send(to, func(peer *host) { do(peer, func(f func(*host)) { peer.send(h.id, f) }) })
		}
	})
}

func (w *world) host(id string) *host {
	for _, h := range w.nodes {
		if h.id == id {
			return h
		}
	}
	return nil
}

// start starts a process.
func (h *host) start() {
	h.run++
	h.up, h.stopped, h.armed, h.askedUntil = true, 0, 0, 0
	h.raft = raft{h: h}
	wait := max(h.promised, h.former)
	notBefore := h.clock() + wait
	if h.w.seeded == forgetPromises {
		notBefore = 0
	}
	h.promised, h.former = max(h.profile.Lease, h.profile.Stretch), wait
	h.after(timing.Outlast(wait), func() { h.former = 0 })
	h.machine = New(Config{
		ID: h.id, Timing: h.profile, Witness: h.witness, Hold: h.hold,
		NotBefore: notBefore, Now: h.clock, Raft: &h.raft, Node: h, Longest: h.longest,
		Elected: func() uint64 { return h.elected },
	})
	h.machine.promise.without, h.machine.renewal.Without = h.w.without, h.w.without
	h.machine.fitness.without = h.w.without
	if h.binding.Leader != "" && h.w.seeded != forgetPromises {
		h.binding = h.machine.Recall(h.binding, h.term)
	}
	h.storing = false
	h.do(func() { h.raft.begin(); h.machine.Advance() })
	h.after(0, h.greet)
}

// storeBinding writes a new binding, which takes a while.
func (h *host) storeBinding() {
	if b, ok := h.machine.Binding(); ok && b != h.binding && !h.storing {
		h.storing = true
		h.after(h.w.upTo(h.w.disk), func() { h.binding, h.storing = b, false })
	}
}

// longest implements Config.Longest.
func (h *host) longest() time.Duration {
	longest := timing.MaxLease
	for _, v := range h.Voters() {
		longest = min(longest, h.w.host(v.ID).profile.Stretch)
	}
	return longest
}

// kill ends the process without warning. The fence stays.
func (h *host) kill() {
	h.w.log("%s is killed", h.id)
	h.up = false
}

// Request implements Node.
func (h *host) Request(voter string, r Request) {
	answered, term := false, h.machine.term
	run := h.run
	answer := func(report Report, err error) {
		if answered || h.run != run {
			return
		}
		answered = true
		if h.w.seeded == countFromAnswer {
			r.Sent = h.clock()
		}
		if h.machine.term == term {
			h.machine.Granted(voter, r, report, err)
		}
	}
	if r.Length > max(h.profile.Lease, h.askedUntil+2*leasing.Step-r.Sent) && !h.machine.Strained() {
		h.w.bad = append(h.w.bad, h.id+" stretches its lease without strain")
	}
	if _, pleads := r.Fitness[h.id]; pleads && !h.machine.fitness.now.Dead {
		h.w.bad = append(h.w.bad, h.id+" pleads although its program works")
	}
	h.askedUntil = max(h.askedUntil, r.Sent+r.Length)
	h.after(h.profile.Patience(r.Length), func() { answer(Report{}, ErrRefused) })
	if h.w.lost[[2]string{h.id, voter}] > h.w.now {
		return
	}
	h.ask(voter, &answered, func(peer *host, reply func(func(*host))) {
		peer.promised = max(peer.promised, r.Length)
		if peer.w.seeded == ignorePromise {
			peer.machine.promise.until = 0
		}
		peer.machine.HandleRequest(h.id, r, peer.clock()+r.Length, func(report Report, err error) {
			if err == nil && r.Length != 0 && report.Fitter(peer.machine.fitness.now.Undamped()) {
				peer.w.bad = append(peer.w.bad, peer.id+" hides a fault")
			}
			reply(func(*host) { answer(report, err) })
		})
	})
}

// Poll implements Node.
func (h *host) Poll(voter string, round uint64, r PollRequest) {
	answered, run := false, h.run
	h.ask(voter, &answered, func(peer *host, reply func(func(*host))) {
		answer := peer.machine.HandlePoll(h.id, r)
		reply(func(h *host) {
			if !answered && h.run == run {
				answered = true
				h.machine.Polled(voter, round, answer)
			}
		})
	})
}

// Hold implements Node. The fence is always as late as the lease allows.
func (h *host) Hold(until time.Duration) {
	w := h.w
	if until == 0 {
		h.receives = min(h.receives, w.now+deposed)
		if !w.stuck {
			h.shut(deposed)
		}
		return
	}
	if h.fitness.Barred {
		w.bad = append(w.bad, h.id+" serves although it is barred")
	}
	lateness := timing.FenceLateness
	if w.seeded == lateFence {
		lateness *= 10
	}
	for _, other := range w.nodes {
		if other != h && other.open > w.now {
			w.bad = append(w.bad, fmt.Sprintf("%s serves %v before %s ends", h.id, other.open-w.now, other.id))
			w.log("TWO OWNERS: %s", w.bad[len(w.bad)-1])
		}
		limit := deposed
		if !other.up || other.term < h.term { // it cannot know of the election; see "Limits" in docs/reference/failover.md
			limit = other.receivesFor
		}
		if other != h && other.receives > w.now+limit && other.from != h {
			w.bad = append(w.bad, fmt.Sprintf("%s serves while %s takes relayed packets for another %v", h.id, other.id, other.receives-w.now))
			w.log("TWO OWNERS: %s", w.bad[len(w.bad)-1])
		}
	}
	if h.open <= w.now {
		w.log("%s serves in term %d", h.id, h.term)
		if len(w.owners) == 0 || w.owners[len(w.owners)-1] != h.id {
			w.owners = append(w.owners, h.id)
		}
	}
	if !w.stuck {
		h.open = w.now
	}
	h.open = max(h.trueTime(until)+lateness, h.open)
	h.reliable = w.now + (h.trueTime(until)-w.now)*(timing.Slew-1)/timing.Slew
}

// Backed implements Node.
func (h *host) Backed(took time.Duration) {
	if took < 0 || took > max(h.machine.cfg.Timing.Lease, h.machine.cfg.Timing.Stretch) {
		h.w.bad = append(h.w.bad, fmt.Sprintf("%s says that a majority needed %v to renew its lease", h.id, took))
	}
}

// Heard implements Node.
func (h *host) Heard(leader string, term uint64) {
	if h.Follows() && h.term == term && h.leader == leader {
		h.heard = h.clock()
	}
}

// shut makes the fence drop all packets after d.
func (h *host) shut(d time.Duration) {
	h.open, h.receives = min(h.open, h.w.now+d), min(h.receives, h.w.now+d)
}

// Prepare implements Node.
func (h *host) Prepare(term uint64, limit time.Duration) {
	h.after(h.w.upTo(limit), func() { h.machine.Prepared(term) })
}

// Leave implements Node. The target accepts the packets that this node relays, before it has the lease.
// Hold checks that this ends soon if a third node serves.
func (h *host) Leave(term uint64, until time.Duration) {
	h.w.tempt()
	h.send(h.machine.leaves.Target, func(peer *host) {
		if _, leads := peer.Leads(); leads && peer.open <= h.w.now {
			length := peer.profile.Lease
			peer.receivesFor = length
			if h.w.seeded == receiveLong {
				length *= 3
			}
			peer.receives, peer.from = peer.trueTime(peer.clock()+length), h
			h.w.tempt()
		}
	})
	left := max(h.trueTime(until)-h.w.now, 0)
	h.after(h.w.upTo(left+left/4), func() { h.machine.Left(term) })
}

// Release implements Node.
func (h *host) Release(r Release) {
	tell := func() {
		h.machine.Released(r, nil)
		for _, v := range h.Voters() {
			if v.ID != h.id {
				h.datagram(v.ID, func(peer *host) { peer.machine.HandleRelease(h.id, r) })
				h.send(v.ID, func(peer *host) { peer.machine.HandleRelease(h.id, r) })
			}
		}
	}
	if h.w.seeded == releaseEarly {
		h.shut(50 * ms)
		h.after(0, tell)
		return
	}
	h.w.tempt()
	if w := h.w; w.now < w.jammed || w.stuck && w.rng.IntN(4) == 0 {
		h.after(w.upTo(5*ms), func() { h.machine.Released(r, errors.New("the fence is still open")) })
		return
	}
	h.shut(5 * ms)
	h.after(5*ms+time.Microsecond, tell)
}

// Stand implements Node.
func (h *host) Stand() { h.after(0, func() { h.raft.stand(true) }) }

// Reconsider implements Node.
func (h *host) Reconsider() { h.after(0, h.raft.giveAway) }

// Tenure implements Node.
func (h *host) Tenure(t Tenure) {
	if h.fitness.Barred && t.Ended == 0 {
		h.w.bad = append(h.w.bad, h.id+" begins a tenure although it is barred")
	}
}

// Name implements Node.
func (h *host) Name(id string) string { return id }

// owner returns the host whose fence is open, or nil.
func (w *world) owner() *host {
	if i := slices.IndexFunc(w.nodes, func(h *host) bool { return h.open > w.now }); i >= 0 {
		return w.nodes[i]
	}
	return nil
}
