package loan

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A fault is seeded to show that the simulation finds it.
type fault struct {
	without                                                      rule
	lenderAsks, indexFirst, tellsFirst, standInGrants, hidesLoan bool
	// ignoresLoan lets a director with an older disk run although its peer has a loan open. keepsState skips State.SetBack.
	ignoresLoan, keepsState bool
}

// A world interleaves the steps of two directors. A schedule is a storm of faults, and then a calm that must make progress.
type world struct {
	fault
	rng           rand.PCG
	pair          [2]director
	storm, owners bool   // owners: the rules of package pair run too
	stalled       uint64 // a bit for each task of each director
	forgot        bool   // a lender was downgraded: until all is healed, only acknowledged entries are safe
	acked         []entry
	serial, steps int
	now, rewired  time.Duration
	failure       string
	trace         func(...any)
}

type director struct {
	*world
	process
	name               string
	peer, vote         *director
	stored             State
	log                []entry
	term, run          int
	key, hadKey, older bool
	mute, silent       bool // its TCP, its beacons do not arrive
	// A blind director gets no hellos, although all other messages pass.
	blind, diskFull bool
	class           uint8
	started         time.Duration
	snapshot        disk
	fence           [slots]time.Duration
}

// A process is what a crash loses.
type process struct {
	owner
	up, answered  bool
	role          role
	inbox         []message
	next, commit  int
	stop, round   int // how far the stop and the peer loop are
	askedRun      int // the run of the peer that was asked for hello
	busy          int // the step until which the disk writes
	own, hello    Party
	told, decided State
	watch         Watch
}

// The stages of a stop.
const (
	awaitsEnd = iota + 1
	leaves
	offers
)

func (w *world) draw(n int) int    { return int(w.rng.Uint64() >> 32 * uint64(n) >> 32) }
func (w *world) oneIn(n int) bool  { return w.draw(n) == 0 }
func (w *world) rarely(n int) bool { return w.storm && w.oneIn(n) }

func (w *world) check(ok bool, failure string) {
	if !ok && w.failure == "" {
		w.failure = failure
	}
}

func (d *director) note(event string) {
	if d.trace != nil && d.failure == "" {
		d.trace(fmt.Sprintf("%d %s %s: %+v term %d log %d key %t older %t", d.steps, d.name, event, d.stored, d.term, len(d.log), d.key, d.older))
	}
}

func (w *world) clock() time.Time { return time.Unix(0, int64(w.now)) }

func (d *director) connected() bool { return d.peer.up && !d.mute && !d.peer.mute }

func (d *director) start() {
	if d.up {
		return
	}
	d.note("starts")
	d.up, d.run, d.told, d.watch = true, d.run+1, d.stored, NewWatch(d.clock())
	if d.owners {
		d.startOwner()
	}
}

func (d *director) end(how string) {
	d.note(how)
	d.process = process{inbox: d.inbox[:0]}
}

// read does one of the four steps of lending.party.
func (d *director) read(p *Party, step int) {
	if d.indexFirst {
		step = (step + 3) % 4
	}
	switch {
	case step == 3:
		p.Index = uint64(len(d.log))
	case d.older:
		p.Unpaired = true
	case step == 0:
		p.State, p.without = d.told, d.without
	case step == 1:
		p.Wants, p.Leaves, p.Offers = d.key, d.stop >= leaves, d.stop == offers
	default:
		p.Follows = d.role == follower
	}
}

// peerLoop does one step of a round: the peer reads its Party, this director reads its own, decides, and stores.
func (d *director) peerLoop() {
	if d.older || d.steps < d.busy {
		return
	}
	step, p := d.round, d.peer
	if d.round = (step + 1) % 9; step == 0 {
		d.hello, d.askedRun, d.answered = Party{}, p.run, !d.rarely(10) && !d.blind
	}
	switch {
	case step < 4:
		d.answered = d.answered && p.up && p.run == d.askedRun && !(step == 0 && d.mute || step == 3 && p.mute)
		p.read(&d.hello, step)
	case step < 7:
		d.read(&d.own, step-4)
	case step == 7:
		hello := &d.hello
		if d.read(&d.own, 3); !d.answered {
			hello = nil
		}
		d.check(!d.own.Restored(hello), "a sound disk is taken for a restored one")
		d.decided = d.watch.Step(d.clock(), Round{Own: d.own, Peer: hello, Votes: true, Heard: p.up && !p.silent, Index: uint64(len(p.log))})
		if d.tellsFirst {
			d.told = d.decided
		}
		if d.decided != d.stored && d.rarely(3) { // a slow disk, and leadership may move meanwhile
			if d.busy = d.steps + d.draw(150); d.oneIn(2) {
				p.transfer()
			}
		}
	case d.decided != d.stored && !d.rarely(20) && !d.diskFull:
		d.stored, d.told = d.decided, d.decided
		d.watch.Stored(d.clock())
		d.note("stores")
		d.check(d.hadKey && p.hadKey, "a State is stored without the key on both")
		d.check(d.stored.Lent == 0 || d.stored.Held == 0, "a holder is a lender")
	}
}

// stopping follows Node.Leave and lending.lend. Their waits time out only in a storm.
func (d *director) stopping() {
	if d.stop == 0 {
		return
	}
	own, p := d.stored, d.peer
	switch over := !d.connected() || d.rarely(32); d.stop {
	case awaitsEnd:
		if over || own == (State{}) || p.stop >= leaves || !own.Open() && !p.told.Open() {
			d.stop = leaves
		}
	case leaves:
		if d.transfer(); d.role == leader && !over {
			return
		}
		if d.stop = offers; !d.key || d.older {
			d.end("stops")
		}
	case offers:
		done := own.Lent != 0 && p.told.Held == own.Lent || own.Lent == 0 && (!p.key || p.older || p.stop >= leaves)
		if over || done {
			d.end("stops")
		}
	}
}

// client changes the table, and reads it from a leader that can confirm its term.
func (d *director) client() {
	if d.role == leader && d.commit != 0 && (d.standsIn() || d.connected() && d.peer.term <= d.term) {
		d.check(d.commit >= len(d.acked), "a leader's read is old")
	}
	if d.stop < leaves && d.oneIn(3) {
		d.propose()
	}
}

var tasks = [...]func(*director){
	(*director).peerLoop, (*director).receive, (*director).transport, (*director).stopping, (*director).timer, (*director).client,
}

const stepsPerTick = 12

func (w *world) step() {
	if w.steps++; w.steps%stepsPerTick == 0 {
		w.now += lease / 6
		for i := range w.pair {
			if d := &w.pair[i]; d.up && w.owners {
				d.beacon()
			}
		}
	}
	i := w.draw(2 * len(tasks))
	d, task := &w.pair[i%2], i/2
	if !d.up || w.stalled>>i&1 != 0 {
		return
	}
	for range 1 + w.draw([len(tasks)]int{9, 3, 1, 1, 1, 1}[task]) {
		tasks[task](d)
	}
	w.check(d.stored.Held == 0 || d.peer.stored.Held == 0, "two holders")
	w.check(w.forgot || d.current() && d.peer.current(), "a non-lender lacks an acknowledged entry")
}

// current also covers reads without a leader: they see the whole log, and only a lender marks them.
func (d *director) current() bool { return d.stored.Lent != 0 || has(d.log, d.acked) }

// disturb causes one of the kinds of event that have a bit in kinds.
func (d *director) disturb(kinds uint64) {
	switch kind, p := d.draw(16), d.peer; {
	case kind < 4:
		d.start()
	case kind < 6 && d.up:
		d.stop = max(d.stop, awaitsEnd)
	case kind == 6 || kind == 7:
		d.stalled = d.rng.Uint64()
		d.stalled &= d.rng.Uint64() // a quarter of them
	case kinds>>kind&1 == 0:
	case kind == 8 && d.up && p.up:
		d.stop, p.stop = max(d.stop, awaitsEnd), max(p.stop, awaitsEnd)
	case kind == 9 || kind == 10:
		if d.end("crashes"); kind == 10 {
			d.start()
		}
	case kind == 11:
		d.mute, p.mute = d.oneIn(3), d.oneIn(3)
	case kind == 12:
		d.silent, p.silent, d.rewired = d.mute, p.mute, d.now
	case kind == 13:
		d.key, d.hadKey = !d.key || d.oneIn(2), true
		d.note("reloads")
	case kind == 14:
		d.transfer()
	case kind == 15 && !d.up:
		d.install(!d.older)
	}
}

// A disk is what a snapshot of a director's disk has.
type disk struct {
	stored State
	log    []entry
	term   int
	vote   *director
}

// setBack replaces the disk of a director with its snapshot, if the peer notices that and lets it run.
func (d *director) setBack() {
	old, p := d.snapshot, d.peer
	if old.log == nil || !d.connected() || d.older || p.older || d.forgot || len(old.log) >= len(d.acked) || !has(p.log, old.log) {
		return
	}

	peer := p.stored
	if d.ignoresLoan {
		peer.Lent, peer.Held = 0, 0
	}
	next, ok := old.stored.SetBack(peer)
	if !ok {
		return
	}
	if d.keepsState {
		next = old.stored
	}

	d.end("is set back")
	d.stored, d.log, d.term, d.vote = next, slices.Clone(old.log), old.term, old.vote
	d.hadKey, p.hadKey = true, true // this loan needs no key
}

// playSetBacks is a storm in which disks are copied and set back.
func playSetBacks(seed uint64, seeded fault) string {
	w := &world{fault: seeded, now: time.Hour, acked: []entry{{}}}
	w.rng.Seed(seed, 2)
	for i, name := range []string{"a", "b"} {
		key := !w.oneIn(4)
		w.pair[i] = director{world: w, name: name, peer: &w.pair[1-i], log: make([]entry, 1, 64), key: key, hadKey: key}
	}
	w.heal()

	const downgrades = 1 << 15
	w.storm = true
	for kinds, pace := w.rng.Uint64()&^downgrades, 8<<w.draw(4); w.steps < 3000; w.pass(w.draw(pace)) {
		switch d := &w.pair[w.draw(2)]; w.draw(12) {
		case 0:
			d.snapshot = disk{d.stored, slices.Clone(d.log), d.term, d.vote}
		case 1:
			d.setBack()
		default:
			d.disturb(kinds)
		}
	}
	w.heal()
	return w.failure
}

// install changes the release of a stopped director.
func (d *director) install(older bool) {
	d.forgot = d.forgot || d.stored.Lent != 0
	d.older, d.stored = older, State{}
	d.note("changes its release")
}

func (w *world) pass(steps int) {
	for range steps {
		w.step()
	}
}

func (w *world) await(failure string, done func() bool) {
	for end := w.steps + 10000; w.failure == "" && !done(); w.pass(4) {
		w.check(w.steps < end, failure)
	}
}

func (w *world) awaitCommit(failure string) {
	serial := w.serial
	w.await(failure, func() bool { return last(w.acked).id > serial })
}

func (d *director) stopCleanly() {
	d.stop = awaitsEnd
	d.await("a calm stop times out", func() bool { return !d.up })
}

func (d *director) settled() bool {
	return d.up && d.stop == 0 && !d.stored.Open() && !d.decided.Open() && !d.hello.Open() && len(d.inbox) == 0
}

func (w *world) heal() {
	a, b := &w.pair[0], &w.pair[1]
	w.storm, w.stalled, a.mute, b.mute = false, 0, false, false
	for _, d := range []*director{a, b} {
		if d.stop != 0 {
			d.end("times out")
		}
		d.start()
	}
	w.await("a loan stays open", func() bool {
		return a.settled() && b.settled() && a.term == b.term && min(a.role, b.role) == follower && max(a.role, b.role) == leader
	})
	w.awaitCommit("the healed pair does not commit")
	w.forgot = false
}

// play runs a schedule, and returns its first failure.
func play(seed uint64, seeded fault, trace func(...any)) string {
	w := &world{fault: seeded, trace: trace, storm: true, owners: seed%16 == 0, now: time.Hour, acked: []entry{{}}}
	w.rng.Seed(seed, 1)
	for i, name := range []string{"a", "b"} {
		key := !w.oneIn(16)
		w.pair[i] = director{world: w, name: name, peer: &w.pair[1-i], log: make([]entry, 1, 64), key: key, hadKey: key, older: w.oneIn(16)}
	}
	w.heal()
	w.storm = true
	for kinds, pace := w.rng.Uint64(), 8<<w.draw(4); w.steps < 1800; w.pass(w.draw(pace)) {
		w.pair[w.draw(2)].disturb(kinds)
	}
	w.heal()
	for range 2 { // the second stop begins as soon as the first director is back
		d := &w.pair[w.draw(2)]
		if !d.key || !d.peer.key || d.older || d.peer.older {
			break
		}
		d.stopCleanly()
		w.awaitCommit("the survivor does not commit")
		if w.oneIn(2) {
			d.peer.stopCleanly()
		} else {
			d.peer.end("crashes")
		}
		d.peer.start()
		w.awaitCommit("the survivor does not commit after its restart")
		d.start()
	}
	w.heal()
	d := &w.pair[w.draw(2)]
	if keys := d.key && d.peer.key && !d.older && !d.peer.older; keys && w.owners {
		d.lendForever()
		w.heal()
	}
	d.end("crashes")
	w.pass(60)
	w.check(has(d.log, w.acked), "a commit does not need both")
	if w.owners {
		w.await("a slot has no owner", func() bool { return min(d.peer.fence[0], d.peer.fence[1]) > w.now })
	}
	return w.failure
}

func env(name string, otherwise uint64) uint64 {
	if n, err := strconv.ParseUint(os.Getenv(name), 10, 64); err == nil {
		return n
	}
	return otherwise
}

// TestSimulation runs LOAN_SCHEDULES schedules, from LOAN_SEED on. A single schedule logs its events.
func TestSimulation(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	first, schedules := env("LOAN_SEED", 1), env("LOAN_SCHEDULES", 10000)
	var trace func(...any)
	if schedules == 1 {
		trace = t.Log
	}
	for seed, failed := first, 0; seed < first+schedules && failed < 10; seed++ {
		if failure := play(seed, fault{}, trace); failure != "" {
			failed++
			t.Errorf("LOAN_SEED=%d LOAN_SCHEDULES=1: %s", seed, failure)
		}
	}
}

func TestSimulationOfSetBackDisks(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	fails := func(seeded fault) string {
		for seed := range env("LOAN_SCHEDULES", 3000) {
			if failure := playSetBacks(seed, seeded); failure != "" {
				return fmt.Sprintf("seed %d: %s", seed, failure)
			}
		}
		return ""
	}

	if failure := fails(fault{}); failure != "" {
		t.Error(failure)
	}
	for _, seeded := range []fault{{ignoresLoan: true}, {keepsState: true}} {
		if fails(seeded) == "" {
			t.Errorf("no schedule fails with %+v", seeded)
		}
	}
}

// TestSimulationOfAForgottenReturn repeats a schedule that occurs once in a million: a former holder is downgraded and
// upgraded before the lender has caught up.
func TestSimulationOfAForgottenReturn(t *testing.T) {
	if with, without := play(811950, fault{}, nil), play(811950, fault{without: notWhenDue}, nil); with != "" || without == "" {
		t.Errorf("%q; without the rule: %q", with, without)
	}
}

// TestSimulationFindsSeededFaults leaves notAsLender to TestNext, because the other rules imply it: a peer that lends has
// returned this director's vote, and a follower's log is no longer than its leader's. So the own loan ends in the same step.
func TestSimulationFindsSeededFaults(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	const lacks = "a non-lender lacks an acknowledged entry"
	for seeded, finding := range map[fault]string{
		{without: newNumber}:    "a calm stop times out",
		{without: fromFollower}: "an entry is overwritten",
		{without: takeOnce}:     lacks,
		{without: giveBack}:     "a loan stays open",
		{without: awaitReturn}:  lacks,
		{without: awaitLog}:     lacks,
		{lenderAsks: true}:      "an entry is overwritten",
		{indexFirst: true}:      lacks,
		{tellsFirst: true}:      lacks,
		{standInGrants: true}:   "a slot has two owners",
		{without: pause}:        "a holder commits beside a running lender",
		{without: compareLogs}:  "a loan prevents a failover",
		{hidesLoan: true}:       "a loan prevents a failover",
	} {
		seed := uint64(1)
		for play(seed, seeded, nil) != finding {
			if seed++; seed > 100000 {
				t.Fatalf("%+v: no schedule fails with %q", seeded, finding)
			}
		}
		t.Logf("%+v: seed %d", seeded, seed)
	}
}
