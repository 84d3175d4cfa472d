package pair

import (
	"cmp"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A forger sends from the address of a host's peer, with a hardware address of its own.
type forger struct {
	sends   bool
	answers bool // for the VIPs
}

// lookOut plays the lookout of h after a tick. The peer's kernel answers while its fence is open.
func (w *world) lookOut(h *host) {
	if h.forger.sends {
		h.inbox = append(h.inbox, arrival{at: w.now, kind: overheard})
	}
	if !h.Probe(h.read) {
		return
	}

	h.Probed(h.read)
	peerAnswers := h.peer.fence > w.now && !h.peer.dead
	if h.losesProbes > 0 {
		h.losesProbes--
	} else if peerAnswers || h.forger.answers {
		h.inbox = append(h.inbox, arrival{at: w.travel(works), kind: probeAnswer})
	}
}

// playUnverified runs stories of directors that do not understand each other.
func playUnverified(seed uint64, without rule) error {
	l := []time.Duration{30 * ms, 100 * ms, 300 * ms, 2000 * ms}[seed%4]
	w := newWorld(seed, fault{without: without}, l)
	w.listens, w.delay, w.exact = true, oneOf(w, l/300, l/30), true
	w.promised = forever // the stories check it
	if w.rng.IntN(4) == 0 {
		w.hosts[0].link.NoGateway, w.hosts[1].link.NoGateway = true, true
	}

	return cmp.Or(w.standbyGetsAnotherSecret(), w.bothRestart(), w.forgeries())
}

// probeGap is the longest time between probes, which wait for a tick.
func (w *world) probeGap() time.Duration { return max(w.longest/2, askGap) + w.longest/4 }

// usualWait is the longest time in which a director replaces a dead peer.
func (w *world) usualWait() time.Duration {
	if w.hosts[0].link.NoGateway {
		return 9 * w.longest
	}
	return 3*w.longest + askGap
}

// startAlone lets one host boot and serve, while the other stays off.
func (w *world) startAlone() (owner *host) {
	owner = oneOf(w, w.hosts[0], w.hosts[1])
	for _, h := range w.hosts {
		h.forger, h.rejects, h.fence = forger{}, false, 0
		w.kill(h, time.Hour)
	}
	w.kill(owner, w.longest)
	w.run(w.longest + w.usualWait())
	return owner
}

// restart starts the agent of h again after d. That run does not understand its peer.
func (w *world) restart(h *host, d time.Duration) {
	w.kill(h, d)
	h.rejects = true
}

func (w *world) standbyGetsAnotherSecret() error {
	owner := w.startAlone()
	standby, began := owner.peer, w.now
	owner.rejects = w.rng.IntN(2) == 0 // otherwise it has both secrets, and would yield to a claim
	w.restart(standby, w.upTo(w.longest))
	for range 4 {
		w.run(5 * w.probeGap())
		standby.losesProbes = w.rng.IntN(missesAfterAnswer)
		w.run(5 * w.probeGap())
	}
	if w.twice > began || w.unserved > began || standby.fence > 0 {
		return errors.New("a standby that does not understand the owner takes the VIPs")
	}

	limit := w.usualWait()
	switch w.rng.IntN(3) {
	case 0:
		w.kill(owner, time.Hour)
	case 1:
		owner.class = NotReady
		defer func() { owner.class = 0 }()
		limit += w.longest + (missesOfSecond+2)*w.probeGap()
	case 2:
		w.restart(owner, w.upTo(4*w.longest))
		limit += 4*w.longest + (missesOfSecond+2)*w.probeGap()
	}
	w.run(limit)
	return w.oneServes("after the owner has ended", began)
}

// oneServes requires that somebody serves from now on, and that the two have not both served after since.
func (w *world) oneServes(when string, since time.Duration) error {
	now := w.now
	w.run(10 * w.probeGap())
	switch {
	case w.unserved > now:
		return fmt.Errorf("nobody serves %s", when)
	case w.twice > since:
		return fmt.Errorf("both serve %s", when)
	}
	return nil
}

func (w *world) bothRestart() error {
	began, spread := w.now, oneOf(w, w.longest/6, 2*w.longest, 10*w.probeGap())
	for _, h := range w.hosts {
		w.restart(h, 2*w.longest+w.upTo(spread))
		h.fence = 0
	}
	w.run(2*w.longest + spread + w.usualWait() + (missesOfFirst+1)*w.probeGap())
	return w.oneServes("after both have restarted", began)
}

func (w *world) forgeries() error {
	h := w.startAlone()
	h.forger = forger{sends: true, answers: true}
	if err := w.oneServes("although the owner only hears a forger", w.now); err != nil {
		return err
	}

	h.forger.answers = false
	w.kill(h, 2*w.longest)
	w.run(2*w.longest + w.usualWait() + (missesOfSecond+1)*w.probeGap())
	if err := w.oneServes("beside a forger without the VIPs", w.now); err != nil {
		return err
	}

	w.kill(h.peer, 0)
	w.run(4 * w.longest)
	h.peer.forger = forger{sends: true, answers: true}
	w.kill(h, time.Hour)
	w.run(w.usualWait())
	return w.oneServes("although the standby had heard its peer before the forger", w.now)
}

func TestUnverifiedPeer(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	first, schedules := seeds()
	for seed := first; seed < first+schedules; seed++ {
		if err := playUnverified(seed, 0); err != nil {
			t.Fatalf("PAIR_SEED=%d PAIR_SCHEDULES=1: %v", seed, err)
		}
	}
}

func TestUnverifiedPeerNeedsEachRule(t *testing.T) {
	for _, without := range []rule{lookOut, onlyBeforeContact, needAnswers, secondWaitsLonger} {
		var err error
		for seed := uint64(0); err == nil && seed < 200; seed++ {
			err = playUnverified(seed, without)
		}
		if t.Log(err); err == nil {
			t.Errorf("no story needs rule %d", without)
		}
	}
}

func TestProbesStayAtAnUnansweredVIP(t *testing.T) {
	const vips, missing = 3, 2
	b := newBench(lan, 0)
	for b.run(tick) != Serving {
		if b.now > 20*lan {
			t.Fatal("a sender that lacks one VIP keeps it unserved")
		}
		if b.Overhear(b.now); b.Probe(b.now) {
			if b.Probed(b.now); b.Turn(vips) != missing {
				b.Answered()
			}
		}
	}
}

// A firewall may let only TCP pass, so that the lookout sees the beacons and the rules do not.
func TestALeaseVerifiesThePeer(t *testing.T) {
	for name, agree := range map[string]func(*Machine){
		"granted": func(m *Machine) { m.Granted(0) },
		"held":    func(m *Machine) { m.Majority(0, lan) },
	} {
		s := NewSlots(New(lan, true, 0, 0))
		before := s.LooksOut()
		if agree(s.Of(1)); !before || s.LooksOut() {
			t.Errorf("a lease that is %s: it looks out before: %t, and after: %t", name, before, s.LooksOut())
		}
	}
}
