package random

import (
	"os"
	"time"
)

// These stories try the standbys, and most end with the loss of the owner.

const (
	// earlyTime is how long after its start the end of a program may count as part of that start.
	earlyTime = 12 * time.Second
	// startLimit is how long systemd refuses to start a unit that has failed several times.
	startLimit = 10 * time.Second
)

func movesFreely(r *run) bool { return r.primary == nil }

// freeWith returns a test for a feature in a cluster whose VIPs may go to any director.
func freeWith(name string) func(*run) bool {
	return func(r *run) bool { return movesFreely(r) && r.has(name) }
}

func (r *run) standbys() []*host {
	return r.where(func(h *host) bool { return h.director() && h != r.owner })
}

// weakStandbys keeps the follower from starting on any standby. The operator then does nothing, or removes the cause,
// or also applies the remedy.
func weakStandbys(r *run) {
	faults := []func(*host){r.failStart, r.stopChecker}
	if r.has("follower-unit") {
		faults = append(faults, r.removeUnit)
	}
	weak := r.standbys()
	for _, h := range weak {
		oneOf(r, faults...)(h)
		r.judge()
	}
	if r.has("readiness") {
		r.turnWaits()
	}
	if care := oneOf(r, "none", "none", "cause", "remedy"); care != "none" {
		for _, h := range weak {
			r.mendFollower(h)
		}
		if care == "remedy" {
			r.forgetFailedStarts()
		} else {
			r.sleep(startLimit)
		}
	}
	r.judge()
	loseOwner(r)
}

// turnWaits requires that the owner gets no turn while no standby is ready.
func (r *run) turnWaits() {
	h := r.owner
	if h == nil || r.some(func(o *host) bool { return o.director() && o != h && len(o.unready()) == 0 }) {
		return
	}
	r.note("%s asks for a turn", h)
	flag := h.file("run/had-turn")
	turn := r.spawn(h, "turn", "--", "/usr/bin/touch", flag)
	r.sleep(5 * time.Second)
	if exists(flag) {
		r.fail("%s has got its turn, although no standby is ready", h)
	}
	_ = turn.Process.Signal(os.Interrupt)
	r.await("turn gives up", 100*time.Millisecond, turn.Ended)
}

// secondCopy requires that the agent leaves an operator's copy alone.
func secondCopy(r *run) {
	h := r.pick(r.standbys())
	moves := len(r.history(mainVIP))
	r.startCopy(h)
	r.judgeFor(2 * r.hold)
	if undisturbed := len(r.history(mainVIP)) == moves; undisturbed && !h.follows() {
		r.fail("the operator's copy on %s was stopped", h)
	}
	loseOwner(r)
}

// followerCrashes kills the owner's follower once, which leaves the cluster intact. Sometimes it has only just started,
// and starts nowhere else.
func followerCrashes(r *run) {
	r.sleep(earlyTime)
	r.judge()
	h := r.owner
	if r.size < 5 && r.rand.IntN(2) == 0 {
		r.insist("transfer", r.otherDirector(h).name)
		r.await("the follower stops on "+h.name, 50*time.Millisecond, func() bool { return !h.follows() })
		r.insist("transfer", h.name)
		r.await("the follower starts on "+h.name, 50*time.Millisecond, h.follows)
		r.sleep(2 * time.Second)
		for _, o := range r.standbys() {
			r.breakFollower(o)
		}
	}
	r.killFollower(h)
	r.judgeFor(r.hold, answered("one crash of the follower ends in service"))
	loseOwner(r)
}

// awaitCheck returns as soon as a playbook would go on, and notes who is the owner then.
func (r *run) awaitCheck() {
	r.await("status --check passes", 20*time.Millisecond, func() bool {
		if r.some(func(h *host) bool { return h.answers() && !h.verdict().passes }) {
			return false
		}
		r.owner = (&view{owners: r.owners(mainVIP)}).owner()
		return r.owner != nil
	})
	r.promised = true
}

// rollAgents restarts each agent in its turn.
func rollAgents(r *run) {
	for _, h := range r.where((*host).director) {
		r.restartInTurn(h)
	}
	r.awaitCheck()
	loseOwner(r)
}

// rollPrograms restarts the program on each standby, and then stops it on the owner.
func rollPrograms(r *run) {
	for _, h := range r.standbys() {
		r.stopProgram(h)
		r.sleep(time.Second)
		r.reviveProgram(h)
	}
	r.awaitCheck()
	h := r.owner
	r.mustLeave(h, func() { r.stopProgram(h) })
	r.reviveProgram(h)
	r.awaitCheck()
	loseOwner(r)
}

func fitsBlink(r *run) bool {
	return freeWith("unit")(r) && (r.has("at-once") || r.has("on-crash") && r.has("auto-restart"))
}

// blink ends the owner's program for less than the time for which an owner would wait without at_once or on_crash.
func blink(r *run) {
	r.awaitCheck()
	h := r.owner
	r.mustLeave(h, func() {
		if r.has("on-crash") && r.has("auto-restart") && (!r.has("at-once") || r.rand.IntN(2) == 0) {
			r.crashProgram(h)
			return
		}
		r.stopProgram(h)
		r.sleep(100 * time.Millisecond)
		r.reviveProgram(h)
	})
}

// mustLeave requires that a fault takes the main VIP from its owner within the time of a planned move.
func (r *run) mustLeave(h *host, fault func()) {
	moves := len(r.history(mainVIP))
	fault()
	began := r.watch.read()
	r.await("the VIP leaves "+h.name, 20*time.Millisecond, func() bool {
		late := r.watch.read()-began > maxExcess
		moved := len(r.history(mainVIP)) > moves
		if late && !moved {
			r.fail("%s keeps the VIP for %s after its program has ended, although status --check had passed", h, maxExcess)
		}
		return moved
	})
}
