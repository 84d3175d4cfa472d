package pair

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// The legs of a Notice.
const (
	questionLeg = iota + 1
	echoLeg
	noticeLeg
)

// strikeAroundACrash is like strike, but often lets an owner crash, and its next agent race with the Notice.
func (w *world) strikeAroundACrash(h *host, leases []time.Duration) {
	if h.older || h.fence <= w.now || w.rng.IntN(2) == 0 {
		w.strike(h, leases)
		return
	}
	l := w.longest
	h.out = [paths]condition{oneOf(w, works, late), oneOf(w, works, broken), broken}
	h.leads, h.peer.leads, h.peer.class = w.rng.IntN(2) == 0, false, oneOf[uint8](w, 0, NotReady)
	w.kill(h, w.upTo(l/6))
	w.cleanUp(h)
	w.rewire()
	w.run(w.upTo(l / 6))
	h.out[port] = oneOf(w, works, lossy, broken)
	w.rewire()
	w.run(w.upTo(oneOf(w, l/2, 3*l)))
	h.peer.class = 0
}

// crashInCalm checks that the crash of an owner costs no more than the three legs of its Notice.
func (w *world) crashInCalm() {
	h := w.hosts[0]
	if h.fence <= w.now {
		h = h.peer
	}
	if w.err != nil || h.older || h.peer.older || h.peer.dead || h.peer.class == NotReady {
		return
	}
	began := w.now
	w.kill(h, forever)
	w.cleanUp(h)
	if w.run(2 * w.longest); w.unserved > began+3*w.delay {
		w.err = fmt.Errorf("nobody serves at %v, although the owner was released at %v", w.unserved, began)
	}
}

func TestSimulationFindsALostNotice(t *testing.T) {
	for seed := range uint64(100) {
		if err := play(seed, fault{without: ignoreEnded}, nil); err != nil && strings.Contains(err.Error(), "was released") {
			return
		}
	}
	t.Error("no late beacon of an ended run delays a takeover")
}

// cleanUp is ipvs-ha release on a host whose agent has just been killed. The next agent may start at any time.
func (w *world) cleanUp(h *host) {
	h.fence, h.recalls = min(h.fence, w.now), h.run != 0 && w.rng.IntN(2) == 0
	w.post(leaseMessage{at: w.travel(h.out[port]), to: h.peer, leg: questionLeg, notice: Notice{Run: h.run}})
}

// passNotice delivers one leg, and begins the next.
func (w *world) passNotice(m leaseMessage) {
	h := m.to
	switch {
	case h.older, m.leg == echoLeg && h.run != m.notice.Run && !w.seeded.noLock:
		return
	case m.leg == noticeLeg:
		if h.notice = m.notice; h.step == readClock {
			h.next = w.now
		}
		return
	case m.leg == questionLeg:
		m.notice.Echo = h.clock(w.now)
	}
	m.at, m.to, m.socket, m.leg = w.travel(h.out[port]), h.peer, 0, m.leg+1
	if w.post(m); m.leg == noticeLeg { // a replay, even if the message itself is lost
		m.at = w.now + w.upTo(oneOf(w, w.longest/2, 4*w.longest))
		w.post(m)
	}
}
