package random

import (
	"fmt"
	"slices"
	"syscall"
	"time"
)

func (r *run) recover(survivor, lost *host) {
	r.pinOutages()
	r.await("recover succeeds", time.Second, func() bool {
		_, status := r.operate(survivor, "recover", "--dead", lost.name, "--yes")
		return status == 0
	})
}

// recoverPair switches off half of a pair, and makes the other a cluster of one.
func (r *run) recoverPair() (survivor, lost *host) {
	lost = r.target(anyHost)
	survivor = r.otherDirector(lost)
	r.powerOff(lost)
	lost.standing = joining
	r.judge()
	r.recover(survivor, lost)
	if r.rand.IntN(2) == 0 {
		r.judge()
	}
	return survivor, lost
}

// join starts a host, and usually kills it at some step of its admission.
func (r *run) join(survivor, h *host) {
	r.excuse(true) // the guarantee is suspended until the survivor has a peer again
	r.start(h)
	switch step := oneOf(r, "voter", "voter", "listed", "any", "none"); step {
	case "none":
		return
	case "any":
		r.linger(4 * time.Second)
	default:
		r.await(h.name+" joins: "+step, 5*time.Millisecond, func() bool {
			var members []nodeStatus
			_ = survivor.getJSON("/v1/members", &members) // an error leaves the list empty
			n, listed := status{Nodes: members}.node(h)
			return listed && (n.Voter || step == "listed")
		})
	}
	r.stop(h, syscall.SIGKILL)
	r.judgeFor(2 * r.hold)
}

func rejoin(r *run) {
	survivor, lost := r.recoverPair()
	if r.rand.IntN(3) == 0 {
		r.wipe(lost)
	}
	r.join(survivor, lost)
}

// replace gives the survivor a new peer, and then boots the old one by mistake.
func replace(r *run) {
	survivor, old := r.recoverPair()
	old.standing = retired
	r.loseRecord(old)
	h := r.addHost(fmt.Sprint("d", len(r.hosts)+1))
	h.standing = joining
	r.configure(h)
	if r.primary == old {
		r.promote(h)
	}
	for _, t := range r.databases() {
		if t.passes[old] {
			r.switchOver(t, h)
		}
	}
	r.join(survivor, h)
	r.repair()
	r.judge()
	if r.rand.IntN(3) > 0 {
		r.stop(survivor, syscall.SIGTERM)
		r.judge()
	}
	r.start(old)
	r.judgeFor(12 * time.Second)
	r.powerOff(old)
}

// recoverBoth makes each half of a separated pair a cluster of its own.
func recoverBoth(r *run) {
	r.freezeTable()
	kept := r.target(anyHost)
	discarded := r.otherDirector(kept)
	r.sever([]cut{{from: kept, to: discarded}}, true, "")
	r.recover(kept, discarded)
	r.recover(discarded, kept)
	r.trouble, r.rivals = "both halves were recovered", true
	r.mendNetwork()
	r.judge()
	r.powerOff(discarded)
	r.wipe(discarded)
	r.excuse(true)
	discarded.standing, r.trouble, r.rivals, r.frozen = joining, "", false, false
}

func wrongSecret(r *run) {
	h := r.target(anyHost)
	turn, end := r.beginTurn(h)
	r.stop(h, syscall.SIGTERM)
	r.note("%s gets another secret", h)
	r.write(h.file("secret"), r.newSecret())
	h.standing, h.drained, r.deaf = stranger, perhaps, true
	r.excuse(true)
	r.start(h)
	end()
	r.judgeFor(12 * time.Second)
	turn.Kill()
	r.stop(h, syscall.SIGTERM)
	r.write(h.file("secret"), r.secret)
	h.standing, r.deaf = member, false
}

// bothWays returns the two directions between the halves of a pair.
func (r *run) bothWays() []cut {
	a := r.target(anyHost)
	b := r.peer(a)
	return []cut{{from: a, to: b}, {from: b, to: a}}
}

// restartBehind stops half of a pair cleanly, and starts it when these links take no new connections.
func (r *run) restartBehind(links []cut) {
	h := r.target(anyHost)
	r.stop(h, syscall.SIGTERM)
	if r.rand.IntN(2) == 0 {
		r.powerOff(h)
	}
	r.judge()
	r.sever(links, false, newConnections)
	r.start(h)
	r.judge()
}

// failOwner causes a fault that must move addresses, if the cluster tracks anything.
func (r *run) failOwner() {
	faults := slices.DeleteFunc(slices.Clone(actions), func(a action) bool {
		return !slices.Contains([]string{"switchover", "switch-database", "group-fails"}, a.name) || !a.fits(r)
	})
	if owner := r.owner; r.has("track") && owner != nil && hasProgram(owner) && (len(faults) == 0 || r.rand.IntN(3) > 0) {
		r.killProgram(owner)
	} else if len(faults) > 0 {
		oneOf(r, faults...).do(r)
	}
	r.judge()
}

// lateFirewall requires the same failovers with and without changes_alone, whose loan cannot end.
func lateFirewall(r *run) {
	r.restartBehind(r.bothWays()[:1+r.rand.IntN(2)])
	r.failOwner()
}
