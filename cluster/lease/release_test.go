package lease

import (
	"errors"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestSimulationRepeatsARelease moves a stretched lease from a host whose fence stays open for half a second.
func TestSimulationRepeatsARelease(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	move := func(seed uint64, without rule) error {
		w := scenario{nodes: 3, voters: 3, without: without}.start(seed, "", nil)
		owner := w.strain()
		next := w.others(owner)[0]
		w.jammed = w.now + 500*ms
		owner.do(func() { owner.raft.transfer(next.id) })
		w.awaitElection(next)
		w.stuck = true // only now, because it also ends some leaderships at once
		w.run(w.jammed)
		w.stuck = false
		if w.run(w.now + 200*ms); len(w.bad) > 0 {
			t.Fatalf("seed %d: %q", seed, w.bad)
		}
		if w.owner() != next {
			return errors.New("the target waits for the stretched lease")
		}
		return nil
	}
	for seed := uint64(1); seed <= 20; seed++ {
		if err := move(seed, ""); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
	if move(1, releaseAgain) == nil {
		t.Error("it passes without the rule")
	}
}

// TestReleaseBeforeTheTargetIsElected: the leader ends in the middle of a transfer, and its last request arrives once more.
func TestReleaseBeforeTheTargetIsElected(t *testing.T) {
	if err := releaseInATransfer(""); err != nil {
		t.Error(err)
	}
	if releaseInATransfer(releaseMidway) == nil {
		t.Error("it passes without the rule")
	}
}

func releaseInATransfer(without rule) error {
	w := scenario{nodes: 3, voters: 3, without: without}.start(1, "", nil)
	owner := w.strain()
	next := w.others(owner)[0]
	owner.do(func() { owner.machine.BeginTransfer(&Transfer{Target: next.id}) })
	w.run(w.now + 10*ms)
	w.powerOff(owner)
	last := Request{Term: owner.term, Sent: owner.machine.renewal.Asked, Length: owner.profile.Stretch, Target: next.id}
	for _, h := range w.others(owner) {
		h.do(func() {
			h.machine.HandleRelease(owner.id, Release{Term: owner.term, Sent: owner.clock()})
			h.machine.HandleRequest(owner.id, last, h.clock()+last.Length, func(Report, error) {})
		})
	}
	return w.loses("the end", second, 30*ms)
}

// TestRepeatedRequestWaitsForTheRelease: half of a pair grants nothing while it serves. The target takes the first answer to
// a request, so a refusal of its repetition would void the grant, and an owner that stops may not live to give another.
func TestRepeatedRequestWaitsForTheRelease(t *testing.T) {
	w := scenario{nodes: 3, voters: 3}.start(1, "", nil)
	owner := w.strain()
	next, m := w.others(owner)[0], owner.machine
	m.cfg.Gate = func(_ time.Duration, grant func() bool) bool {
		if m.served == 0 {
			grant()
		}
		return m.served == 0
	}

	var answers []error
	owner.do(func() {
		m.BeginTransfer(&Transfer{Target: next.id})
		r := Request{Term: owner.term + 1, Sent: next.clock(), Length: owner.profile.Lease}
		for range 2 {
			m.HandleRequest(next.id, r, owner.clock()+r.Length, func(_ Report, err error) { answers = append(answers, err) })
		}
		m.Left(owner.term)
		m.Released(Release{Term: owner.term, Sent: owner.clock()}, nil)
	})
	if len(answers) != 2 || errors.Join(answers...) != nil {
		t.Errorf("the answers are %v, want two grants", answers)
	}
}

// cleanUpLate does what ipvs-ha release does, within d, unless a process is running then. Its message arrives once more,
// often after the restart.
func (h *host) cleanUpLate(d time.Duration) {
	w := h.w
	w.after(w.upTo(d), func() {
		if h.up {
			return
		}
		w.log("%s shuts its fence, and releases the terms up to %d", h.id, h.term)
		h.shut(0)
		r := Release{Term: h.term, Sent: h.clock()}
		for _, other := range w.others(h) {
			tell := func() { h.send(other.id, func(peer *host) { peer.machine.HandleRelease(h.id, r) }) }
			tell()
			w.after(w.upTo(d+2*second), tell)
		}
	})
}
