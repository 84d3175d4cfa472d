package random

import (
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

func loseMajority(r *run) {
	r.freezeTable()
	survivor := r.target((*host).director)
	var lost []string
	for _, h := range r.hosts {
		if r.powerOff(h); h != survivor {
			r.wipe(h)
			h.standing, lost = joining, append(lost, h.name)
		}
	}
	r.pinOutages()
	r.boot(survivor)
	recovery := r.spawn(survivor, "recover", "--dead", strings.Join(lost, ","), "--yes")
	if r.await("recover ends", 100*time.Millisecond, recovery.Ended); !recovery.ProcessState.Success() {
		r.fail("recover on %s: %s", survivor, recovery.ProcessState)
	}
	r.start(survivor)
	r.await("the survivor leads", 300*time.Millisecond, func() bool { return survivor.verdict().Leader != "" })
	r.frozen = false
}

func rotateSecret(r *run) {
	old := r.secret
	r.secret = r.newSecret()
	for _, secrets := range []string{old + r.secret, r.secret + old, r.secret} {
		for _, h := range r.where((*host).answers) {
			r.write(h.file("secret"), secrets)
			r.stop(h, syscall.SIGTERM)
			r.start(h)
			r.judgeFor(0)
		}
	}
}

// beginTurn returns when the host has its turn, which lasts until end is called.
func (r *run) beginTurn(h *host) (turn *lab.Process, end func()) {
	r.note("%s asks for a turn", h)
	flag := h.file("run/turn")
	turn = r.spawn(h, "turn", "--", "/bin/sh", "-c", `: >"$0"; while [ -e "$0" ]; do sleep 0.2; done`, flag)
	h.turns = append(h.turns, turn)
	r.await(h.name+" gets its turn", 100*time.Millisecond, func() bool { return exists(flag) })
	return turn, func() { r.must(os.Remove(flag)) }
}

// takeTurn restarts an agent, or reboots its host. Nobody undrains it afterwards.
func takeTurn(r *run) {
	h := r.target((*host).director)
	if r.rand.IntN(2) == 0 {
		r.beginTurn(h)
		r.halt(h)
	} else {
		r.restartInTurn(h)
	}
}

func (r *run) restartInTurn(h *host) {
	turn, end := r.beginTurn(h)
	r.stop(h, syscall.SIGTERM)
	r.start(h)
	end()
	r.await("the turn ends", 100*time.Millisecond, turn.Ended)
}

// clone starts a host with a copy of another's data directory, sometimes before it can hear the original.
func clone(r *run) {
	original := r.target((*host).director)
	h := r.otherDirector(original)
	r.powerOff(h)
	r.judge()
	r.note("%s gets a copy of the data directory of %s", h, original)
	r.must(os.Rename(h.data(), h.data()+".own"))
	r.pause(original, true)
	r.must(os.CopyFS(h.data(), os.DirFS(original.data())))
	r.pause(original, false)
	h.standing = stranger
	r.boot(h)
	late := r.rand.IntN(3) == 0
	r.cable(h, !late)
	r.start(h)
	if late {
		r.linger(15 * time.Second)
		r.cable(h, true)
	}
	r.await("the copy exits", 100*time.Millisecond, h.agent.Ended)
	if status := h.agent.ProcessState.ExitCode(); status != 5 {
		r.fail("the copy has exited with status %d, not 5", status)
	}
	r.powerOff(h)
	r.wipe(h)
	r.must(os.Rename(h.data()+".own", h.data()))
	h.standing = member
	r.judge()
}

func loseDisk(r *run) {
	h := r.target(anyHost)
	r.powerOff(h)
	r.wipe(h)
	h.standing = joining
	r.start(h)
	r.linger(4 * time.Second)
	r.stop(h, syscall.SIGKILL)
	r.judge()
}

// remove follows the manual, and then adds the host again as a new node.
func remove(r *run) {
	h := r.target(func(h *host) bool { return !r.isPrimary(h) })
	if h == nil {
		return
	}
	if !h.witness {
		r.insist("drain", h.name)
		h.drained = yes
	}
	r.pinOutages()
	h.standing = retired
	r.writer.use(r.where((*host).answers))
	r.await(h.name+" is removed, and exits", time.Second, func() bool {
		r.try("members", "remove", h.name)
		return h.agent.Ended()
	})
	h.agent = nil
	if log, _ := os.ReadFile(h.file("agent.log")); strings.Contains(string(log), "release --all") {
		r.release(h, "--all")
	} else if !h.witness {
		r.release(h)
	}
	r.judge()
	r.powerOff(h)
	r.wipe(h)
	h.standing = joining
}

func maintenance(r *run) {
	h := r.target((*host).director)
	r.insist("drain", h.name)
	h.drained = yes
	r.judge()
	r.halt(h)
	r.judgeFor(3 * r.hold)
}

// drainVoters drains and stops a majority of the voters, unless drain warns of that.
func drainVoters(r *run) {
	voters := func(among func(*host) bool) []*host {
		s := r.pick(r.where((*host).answers)).verdict()
		return r.where(func(h *host) bool { n, _ := s.node(h); return among(h) && (n.Voter || s.silent) })
	}
	chosen := voters((*host).director)
	chosen = chosen[:min(3, len(chosen))]
	warned := false
	for _, h := range chosen {
		warned = strings.Contains(r.insist("drain", h.name), "warning") || warned
		h.drained = yes
	}
	r.judge()
	if warned {
		return
	}
	r.await("the votes of drained directors move", time.Second, func() bool {
		return len(voters(func(h *host) bool { return slices.Contains(chosen, h) })) <= 1
	})
	for _, h := range chosen {
		r.stop(h, syscall.SIGTERM)
	}
	chosen[0].spare = true
	r.judge()
}
