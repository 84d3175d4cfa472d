package grouplease

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

const (
	ms      = time.Millisecond
	second  = time.Second
	forever = 1000 * time.Hour

	maxHosts = 5
	slots    = 3 // slot.Default is not simulated: an address in it has left the groups
)

// Rules of a Machine's callers, which the world plays.
const (
	awaitPromises leasing.Rule = "a restarted voter waits for its earlier promises"
	punctualFence leasing.Rule = "the fence is no later than the lease allows for"
	addressesWait leasing.Rule = "an address that changes groups waits for all fences"
	settleRemoval leasing.Rule = "a demoted member is removed only when its leases have ended"
	withholdGrant leasing.Rule = "half of a pair grants nothing during its permit"
)

// A world is a cluster in simulated time. A given seed always produces the same schedule.
type world struct {
	rng     *rand.Rand
	now     time.Duration // true time
	events  []event       // the next one is last
	hosts   []*host
	without leasing.Rule
	strike  func() // injects one fault; nil: none

	cut        [maxHosts][maxHosts]time.Duration // by sender and receiver: nothing arrives until then
	slow       [maxHosts][maxHosts]time.Duration // by sender and receiver: messages take that much longer
	loss, late float64                           // shares of the messages; as many are doubled as are late
	stuck      bool                              // a fence misses every order to shut early, but that of a release
	slack      time.Duration                     // the longest time that a host needs for an action
	disk       time.Duration                     // the longest write of a note

	bad     string               // the first broken promise
	owners  [slots][]string      // in order
	lost    [slots]time.Duration // for how long no fence was certain to be open
	counted time.Duration        // lost is complete up to then
	trace   *strings.Builder
}

type event struct {
	at   time.Duration
	host *host // whose process runs do; nil: none
	run  int   // of that process; 0: whichever runs then
	do   func()
}

// schedule keeps the order of events with the same time.
func (w *world) schedule(e event) {
	i := len(w.events)
	for i > 0 && w.events[i-1].at <= e.at {
		i--
	}
	w.events = slices.Insert(w.events, i, e)
}

func (w *world) after(d time.Duration, do func()) { w.schedule(event{at: w.now + d, do: do}) }

func (w *world) run(d time.Duration) {
	end := w.now + d
	for n := len(w.events); n > 0 && w.events[n-1].at <= end; n = len(w.events) {
		e := w.events[n-1]
		if w.events, w.now = w.events[:n-1], e.at; e.host == nil {
			e.do()
		} else if e.run == 0 || e.run == e.host.run {
			e.host.do(e.do)
		}
	}
	w.now = end
	w.count()
}

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.rng.Int64N(int64(d) + 1)) }

func oneOf[T any](w *world, all ...T) T { return all[w.rng.IntN(len(all))] }

// tempt is called when something is half done. The next fault often comes then.
func (w *world) tempt() {
	if strike := w.strike; strike != nil && w.rng.IntN(6) == 0 {
		w.after(w.upTo(2*ms), strike)
	}
}

func (w *world) log(format string, args ...any) {
	if w.trace != nil {
		fmt.Fprintf(w.trace, "%9.3f %s\n", float64(w.now)/float64(ms), fmt.Sprintf(format, args...))
	}
}

func (w *world) fail(format string, args ...any) {
	if w.bad == "" {
		w.bad = fmt.Sprintf(format, args...)
		w.log("WRONG: %s", w.bad)
	}
}

func (w *world) host(id string) *host { return w.hosts[id[1]-'1'] }

// owner returns the host whose fence is open for a slot, or nil.
func (w *world) owner(id slot.ID) *host {
	if i := slices.IndexFunc(w.hosts, func(h *host) bool { return h.open[id] > w.now }); i >= 0 {
		return w.hosts[i]
	}
	return nil
}

// count must precede each change of a fence's deadline.
func (w *world) count() {
	for id := range w.lost {
		served := w.counted
		for _, h := range w.hosts {
			served = max(served, min(h.open[id], h.reliable[id]))
		}
		w.lost[id] += max(w.now-served, 0)
	}
	w.counted = w.now
}

// check must follow each change of h's fence that may let more packets pass.
func (h *host) check() {
	w := h.w
	for _, o := range w.hosts {
		for id := range h.open {
			if o != h && min(h.open[id], o.open[id]) > w.now {
				w.fail("two owners of slot %d: %s and %s", id, h.id, o.id)
			}
		}
		for a := range addresses {
			if o != h && min(h.open[h.table.fenced(a)], o.open[o.table.fenced(a)]) > w.now {
				w.fail("two owners of address %d: %s and %s", a, h.id, o.id)
			}
		}
	}
}

// A host is one node of a world. It implements Node.
type host struct {
	// unplugged is when its carrier was last lost, and when it returned.
	unplugged [2]time.Duration

	w       *world
	n       int
	id      string
	profile timing.Profile
	witness bool
	old     bool // its release ignores detours
	copied  bool // its next process runs on a copy of the data directory
	fitness [slots]lease.Fitness
	rank    [slots]int
	rate    float64       // of its clock
	offset  time.Duration // of its clock
	queue   time.Duration // by which messages to it are delayed

	// On disk.
	promised, former time.Duration // the longest promise of this run, and of earlier ones
	note             Note

	// The process.
	run     int // counts the processes
	up      bool
	stopped time.Duration // until then it does not run
	armed   time.Duration // when Advance is called, by its clock
	machine *Machine
	tenures [slots]lease.Tenure // the last ones
	raft
	pair *half // nil: the rules of a pair do not apply

	// The fence outlives the process.
	table          table
	open, reliable [slots]time.Duration // true times at which it shuts at the latest, and at the earliest
}

func (h *host) clock() time.Duration { return h.offset + time.Duration(float64(h.w.now)*h.rate) }

func (h *host) trueTime(c time.Duration) time.Duration {
	return time.Duration(float64(c-h.offset) / h.rate)
}

// do runs f in the current process, as soon as that is not stopped.
func (h *host) do(f func()) {
	if !h.up {
		return
	}
	if h.stopped > h.w.now {
		h.after(h.stopped-h.w.now, f)
		return
	}
	f()
	if next := h.machine.Next(); h.up && next < h.armed {
		h.armed = next
		h.after(max(h.trueTime(next)-h.w.now, 0)+time.Microsecond, func() {
			if h.armed == next {
				h.armed = Never
				h.machine.Advance()
			}
		})
	}
}

func (h *host) after(d time.Duration, f func()) { h.w.schedule(event{h.w.now + d, h, h.run, f}) }

// send runs do in the process that is at to when the message arrives. It may be lost, late or doubled.
func (h *host) send(to *host, do func()) {
	w := h.w
	if w.cut[h.n][to.n] > w.now {
		return
	}
	at, luck := w.now+50*time.Microsecond+w.upTo(ms/2)+to.queue+w.slow[h.n][to.n], w.rng.Float64()
	if luck < 2*w.late {
		w.schedule(event{at + w.upTo(oneOf(w, 10*ms, 600*ms, 2*second)), to, 0, do})
	}
	if luck >= w.late && luck < 1-w.loss {
		w.schedule(event{at, to, 0, do})
	}
}

// start starts a process, unless one is running.
func (h *host) start() {
	if h.up {
		return
	}
	w, wait := h.w, max(h.promised, h.former)
	w.log("%s starts with a lease of %v, and waits %v with %+v", h.id, h.profile.Lease, wait, h.note)
	h.run++
	h.up, h.stopped, h.armed, h.tenures = true, 0, Never, [slots]lease.Tenure{}
	h.promised, h.former = max(h.profile.Lease, h.profile.Stretch), wait
	h.after(timing.Outlast(wait), func() { h.former = 0 })
	if w.without == awaitPromises {
		wait = 0
	}
	h.machine = New(Config{
		ID: h.id, Run: w.rng.Uint64(), Timing: h.profile, Witness: h.witness, NotBefore: h.clock() + wait, Note: h.note,
		Now: h.clock, Raft: h, Node: h, Longest: h.longest, Without: w.without,
	})
	if h.copied {
		h.machine.cfg.DisplacedUntil = h.clock() + time.Minute
	}
	h.process = process{}
	h.do(h.follow)
	h.after(second/2, h.greet)
	if h.pair != nil {
		h.pair.start()
	}
}

// kill ends the process without warning. The fence stays.
func (h *host) kill() {
	h.w.log("%s is killed", h.id)
	h.up = false
}

// powerOff also ends the fence. The clock begins anew.
func (h *host) powerOff() {
	h.w.log("%s loses power", h.id)
	h.w.count()
	h.up, h.open, h.offset = false, [slots]time.Duration{}, second-time.Duration(float64(h.w.now)*h.rate)
}

// quit ends the process in good order, after d.
func (h *host) quit(d time.Duration) {
	h.do(func() {
		h.w.log("%s quits in %v", h.id, d)
		h.machine.Close()
		h.judge()
		h.after(d, func() {
			h.promised, h.former, h.up = max(h.machine.BoundAll()-h.clock(), h.profile.Lease), 0, false
		})
	})
}

// judge tells the machine of the groups in this host's table.
func (h *host) judge() {
	if h.applied == 0 || h.witness {
		return
	}
	var groups []Group
	for id := slot.ID(1); id < slots; id++ {
		if slices.Contains(h.table.slots[:], id) {
			groups = append(groups, Group{Slot: id, Usable: h.table.usable(id), Fitness: h.fitness[id], Rank: h.rank[id]})
		}
		if h.pair != nil && h.fitness[id].Barred && h.pair.permit(id) != 0 {
			h.pair.resign(id)
		}
	}
	h.machine.Set(groups)
	h.machine.Advance()
}

// setFitness changes this host's fitness for a slot.
func (h *host) setFitness(id slot.ID, f lease.Fitness) {
	h.w.log("%s has the class %d for slot %d; barred: %t", h.id, f.Class, id, f.Barred)
	h.fitness[id] = f
	h.do(h.judge)
}

// give begins a planned move.
func (h *host) give(id slot.ID, heir *host) {
	h.do(func() {
		if h.machine.Give(id, heir.id, "a transfer") {
			h.w.log("%s gives slot %d to %s", h.id, id, heir.id)
		}
	})
}

// longest implements Config.Longest.
func (h *host) longest() time.Duration {
	longest := timing.MaxLease
	for _, v := range h.Voters() {
		longest = min(longest, h.w.host(v.ID).profile.Stretch)
	}
	return longest
}

func (h *host) Ask(to string, a Ask) {
	peer := h.w.host(to)
	for _, move := range a.Moves {
		for id := range move.Slots.All() {
			if move.Heir == "" && !h.machine.groups[id].Fitness.Dead {
				h.w.fail("%s pleads for slot %d although its program works", h.id, id)
			}
		}
	}
	h.send(peer, func() {
		if a.Wants != 0 {
			peer.promised = max(peer.promised, a.Length)
		}
		peer.machine.HandleAsk(h.id, a)
	})
}

func (h *host) Answer(to string, a Answer) {
	peer := h.w.host(to)
	h.send(peer, func() { peer.machine.HandleAnswer(h.id, a) })
}

func (h *host) Detour(to string, t Detour) {
	peer := h.w.host(to)
	if !peer.old {
		h.send(peer, func() { peer.machine.HandleDetour(h.id, t) })
	}
}

// Store may reach the disk well before the machine hears of that.
func (h *host) Store(n Note) {
	h.after(h.w.upTo(h.w.disk), func() {
		h.note = n
		h.after(h.w.upTo(h.w.disk), h.machine.Stored)
	})
}

func (h *host) Hold(id slot.ID, until time.Duration) {
	if g := &h.machine.groups[id]; until != 0 && (g.Fitness.Barred || !g.Usable || h.witness || h.machine.closed) {
		h.w.fail("%s takes the lease of slot %d, which it must not serve", h.id, id)
	} else if until != 0 && g.phase == lease.Leaving { // its host would end the relay
		h.w.fail("%s renews slot %d while it leaves", h.id, id)
	}
	if h.pair != nil {
		h.pair.hold(id, until)
	} else {
		h.fence(id, until)
	}
}

// fence sets a slot's deadline. The fence is always as late as the lease allows.
func (h *host) fence(id slot.ID, until time.Duration) {
	w := h.w
	if w.count(); until == 0 {
		if !w.stuck {
			h.open[id] = min(h.open[id], w.now+timing.FenceLateness)
		}
		return
	}
	if h.open[id] <= w.now {
		w.log("%s serves slot %d for %v", h.id, id, until-h.clock())
		w.owners[id] = slices.Compact(append(w.owners[id], h.id))
	}
	end := h.trueTime(until)
	h.reliable[id] = w.now + (end-w.now)*(timing.Slew-1)/timing.Slew
	if end += timing.FenceLateness; w.without == punctualFence {
		end += 10 * timing.FenceLateness
	}
	if !w.stuck || end > h.open[id] {
		h.open[id] = end
	}
	h.check()
}

func (h *host) Prepare(id slot.ID, _ time.Duration) {
	h.w.tempt()
	h.after(h.w.upTo(h.w.slack), func() { h.machine.Prepared(id) })
}

func (h *host) Leave(id slot.ID, _ string, _ time.Duration) {
	h.w.tempt()
	h.after(h.w.upTo(h.w.slack), func() { h.machine.Left(id) })
}

var errOpen = errors.New("the fence is still open")

func (h *host) Release(id slot.ID, heir string) {
	w := h.w
	w.log("%s releases slot %d for %q", h.id, id, heir)
	w.tempt()
	shut, err := func() {}, error(nil)
	if h.pair != nil {
		shut, err = h.pair.release(id, heir)
	}
	h.after(w.upTo(w.slack), func() {
		if w.stuck && w.rng.IntN(4) == 0 {
			err = errOpen
		}
		if w.count(); err == nil {
			h.open[id] = min(h.open[id], w.now)
			shut()
		}
		h.machine.Released(id, err)
	})
}

func (h *host) Tenure(id slot.ID, t lease.Tenure) {
	last := h.tenures[id]
	if running := last.Leased != 0 && last.Ended == 0; running != (t.Ended != 0) || t.Rise == "" || running && (t.Fall == "" || t.Leased != last.Leased) {
		h.w.fail("%s reports the tenure %+v after %+v", h.id, t, last)
	}
	if h.tenures[id] = t; h.pair != nil && (t.Fall == lease.Given || t.Fall == lease.Stopped || t.Fall == lease.Barred) {
		h.pair.resign(id)
	}
}

func (h *host) Name(id string) string { return id }

func (h *host) Permits() (ids slot.Set) {
	for id := slot.ID(1); id < slots; id++ {
		ids = ids.With(id, h.pair != nil && h.clock() < h.pair.permit(id))
	}
	return ids
}

func (h *host) Gate(id slot.ID, usual time.Duration, grant func() bool) bool {
	if h.pair != nil {
		return h.pair.gate(id, usual, grant)
	}
	grant()
	return true
}
