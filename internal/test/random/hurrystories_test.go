package random

import (
	"syscall"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// unitStopTime is TimeoutStopSec of the agent's unit.
const unitStopTime = 30 * time.Second

// transferWithoutPause moves the VIPs from director to director. The connections that begin in between must survive too.
func transferWithoutPause(r *run) {
	for h, left := r.owner, 3+r.rand.IntN(10); left > 0; left-- {
		h = r.otherDirector(h)
		r.try("transfer", h.name)
		r.holdAnother()
	}
}

func (r *run) holdAnother() {
	if len(r.held.conns) == 0 {
		return
	}
	conn, err := r.dialService()
	if err == nil {
		err = conn.Ping(answerTime)
	}
	if err != nil { // the rule judges new connections in stable states only
		conn.Close()
		return
	}
	r.held.conns = append(r.held.conns, conn)
}

// stopAfterBoot stops the owner as soon as a standby's agent has started on an empty kernel.
func stopAfterBoot(r *run) {
	owner, standby := r.owner, r.pick(r.standbys())
	if owner == nil {
		return
	}

	r.powerOff(standby)
	r.linger(5 * time.Second)
	r.holdAnother()
	r.start(standby)
	r.await("the agent of "+standby.name+" has started", 10*time.Millisecond, func() bool { return exists(standby.socket()) })
	r.sleep(oneOf(r, 0, 100*time.Millisecond, 500*time.Millisecond, 2*time.Second))

	// The owner waits for it.
	standby.cold = false
	if r.farm.informed != nil {
		r.farm.informed[standby] = standby.boots
	}

	r.stop(owner, syscall.SIGTERM)
	r.linger(2 * time.Second)
	r.start(owner)
}

// stopTogether stops all directors at once.
func stopTogether(r *run) {
	directors, began := r.where((*host).director), time.Now()
	for _, h := range directors {
		r.note("%s: terminated, with the others", h)
		r.lend(h, began, false)
	}

	agents := map[*host]*lab.Process{}
	for _, h := range directors {
		agents[h], h.agent = h.agent, nil
		r.must(agents[h].Process.Signal(syscall.SIGTERM))
	}

	for _, h := range directors {
		agent := agents[h]
		r.await("the agent of "+h.name+" ends", 20*time.Millisecond, agent.Ended)
		if status := agent.ProcessState.ExitCode(); status != 0 {
			r.failGravely("%s has stopped with status %d", h, status)
		}
	}
	if took := time.Since(began); took > unitStopTime && !r.watch.stopped() {
		r.fail("the directors have taken %v to stop", took)
	}
}
