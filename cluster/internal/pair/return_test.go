package pair

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// An absence is why a director has not been heard.
type absence uint8

const (
	pulledCable absence = iota
	boot
	pause
	blockedPort // it keeps its carrier
)

var cutPaths = [paths]condition{broken, broken, broken}

// playReturn runs one schedule in which a director returns, behind a port that forwards late. The other one must serve
// without a break, and keep the clients. If it is lost meanwhile, the clients must find the one that has returned.
func playReturn(seed uint64, without rule, trace *strings.Builder) error {
	l := profiles[seed%7][0]
	w := newWorld(^seed, fault{without: without}, l)
	w.trace, w.listens, w.exact, w.delay = trace, true, w.rng.IntN(2) == 0, oneOf(w, l/300, l/30)
	if w.rng.IntN(3) == 0 {
		for _, h := range w.hosts {
			h.link.NoGateway, h.standIn = true, w.rng.IntN(2) == 0
			h.link.StandIn = h.standIn
		}
	}
	c := &clients{world: w, chat: forever, due: forever}
	w.clients = c
	away := oneOf(w, w.hosts[0], w.hosts[1]) // it may be the first owner
	owner, routed := away.peer, !away.link.NoGateway
	// Without a gateway or stand-ins, only the new rules and a lost carrier or a start tell which of two owners was away.
	why := oneOf(w, pulledCable, boot)
	if routed {
		why, away.wary = oneOf(w, pulledCable, boot, pause, blockedPort), w.rng.IntN(4) != 0
	} else if away.standIn && owner.standIn && seed%3 == 0 {
		why = blockedPort
	}
	w.warmUp()

	away.out, owner.out, away.gatewayWorks = cutPaths, cutPaths, false
	w.rewire()
	owner.out[link], away.link.StandIn = toClientsOnly, away.standIn && why != boot
	switch why {
	case pulledCable:
		away.class, away.link.Unplugged = NotReady, true
	case boot:
		w.kill(away, 2*l)
	case pause:
		away.pause, away.stopAt = 2*l, w.rng.IntN(steps)
	}
	w.run(2*l + l/3) // a beacon that the pause has delayed is lost too
	away.class, away.link.Unplugged = 0, false
	if !w.servesWithin(owner, 8*l) {
		return errors.New("nobody replaces a director that is away")
	}
	w.run(w.upTo(min(oneOf(w, 2*l, 8*l, 8*l, 36*l), 30*time.Second)))
	if w.rng.IntN(8) == 0 {
		return c.loseOwner(owner)
	}
	return c.forward(owner)
}

// forward opens the port of the owner's peer.
func (c *clients) forward(owner *host) error {
	away, l := owner.peer, c.longest
	if c.cache != owner {
		return errors.New("the clients have not found the owner")
	}
	breaks := owner.breaks
	c.owner, c.loser, c.chat = owner, away, c.now+c.upTo(l)
	if c.rng.IntN(4) == 0 { // it is deaf at first
		away.out = [paths]condition{}
		c.rewire()
		c.run(c.upTo(4 * l))
	}
	c.heal()
	// One beacon must arrive, and one tick must read it.
	if c.run(l/3 + l/20 + c.delay); away.wary && away.Until() != 0 {
		c.fail("a director that has returned still serves")
	}
	c.run(3 * l)
	switch {
	case owner.breaks != breaks:
		c.fail("the owner has stopped")
	case c.cache != owner:
		c.fail("the owner has not won the clients back")
	case away.wary && c.announced > 1:
		c.fail("a director that was cut off has announced %d times", c.announced)
	}
	return c.err
}

// loseOwner opens the port of the owner's peer just after the owner is lost.
func (c *clients) loseOwner(owner *host) error {
	l, limit := c.longest, 4*c.longest+askGap
	if !owner.peer.wary || owner.peer.link.NoGateway && l < lan { // the wait for those is long
		return c.err
	}
	if owner.peer.link.NoGateway {
		limit = sparingGap + 8*l
	}
	c.kill(owner, forever)
	c.heal()
	for end := c.now + limit; c.cache == owner && c.now < end; {
		c.run(l)
	}
	if c.cache == owner {
		c.fail("the clients have not found the director that has returned")
	}
	return c.err
}

// playSurvivor loses the owner and the gateway for good. The survivor's port forwards late, or loses its first
// announcement. The clients must find it soon, and it must not spare its announcements for ever.
func playSurvivor(seed uint64, without rule, trace *strings.Builder) error {
	const gap, afterReturn = 10 * time.Second, 35 * time.Second // as the manual says
	w := newWorld(seed, fault{without: without}, lan)
	c := &clients{world: w, chat: forever, due: forever}
	w.trace, w.clients = trace, c
	routed := w.rng.IntN(4) != 0
	for _, h := range w.hosts {
		h.link.NoGateway, h.link.StandIn, h.standIn = !routed, !routed, !routed
	}
	w.warmUp()
	owner := c.cache
	h, why := owner.peer, oneOf(w, pulledCable, boot, blockedPort)
	w.kill(owner, forever)
	h.out, h.gatewayWorks, h.link.StandIn = cutPaths, false, false
	w.rewire()
	switch why {
	case pulledCable:
		h.class, h.link.Unplugged = NotReady, true
	case boot:
		w.kill(h, lan)
	}
	w.run(lan)
	h.class, h.link.Unplugged = 0, false
	back := w.now
	w.run(w.upTo(oneOf(w, 5*time.Second, 30*time.Second, 80*time.Second)))
	h.out = [paths]condition{}
	w.rewire()
	limit, patient := w.now+gap, routed && why != blockedPort
	if patient {
		limit = max(limit, back+afterReturn)
	}
	early := h.Until() == 0 || h.keeper.sent == 0
	for c.cache == owner && w.now < limit+lan {
		w.run(lan / 6)
	}
	switch {
	case c.cache == owner:
		c.fail("the clients have not found the survivor")
	case patient && !early && w.now < back+30*time.Second:
		c.fail("it announces again while its port may open at any moment")
	}
	if w.run(max(back+time.Minute+2*lan-w.now, 0)); h.Voice().Restrained() {
		c.fail("the survivor is still sparing")
	}
	return w.err
}

// playOneWay loses the beacons of a standby with a stand-in. The owner has none, so it seems deaf, but must stay.
func playOneWay(seed uint64, without rule) error {
	l := profiles[seed%7][0]
	w := newWorld(seed, fault{without: without}, l)
	owner, standby := w.hosts[seed%2], w.hosts[1-seed%2]
	owner.link.NoGateway, owner.wary = true, w.rng.IntN(2) == 0
	standby.link.NoGateway, standby.standIn, standby.class = true, true, 1
	w.warmUp()
	standby.out = cutPaths
	w.rewire()
	if w.servesWithin(standby, 10*l) {
		return errors.New("a stand-in makes the owner look deaf")
	}
	w.heal()
	w.run(l + w.upTo(l))
	lost := w.now
	w.kill(owner, forever)
	if !w.servesWithin(standby, 2*l) {
		return fmt.Errorf("an owner that is lost at %v is replaced late, in spite of a stand-in", lost)
	}
	return w.err
}

func TestSimulationNeedsTheRulesOfAReturn(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	rare := map[rule]uint64{tellReturn: 44_900} // the first seeds
	for r, finding := range map[rule]string{
		shutUnheard:       "still serves",
		returnerYields:    "still serves",
		spareWhileCutOff:  "has announced",
		missStandIn:       "has announced",
		spareBriefly:      "still sparing",
		repeatSparingly:   "have not found the survivor",
		awaitPort:         "announces again",
		announceWhenFreed: "have not found the director",
		answerFirmly:      "has not won the clients back",
		tellReturn:        "has not won the clients back",
		loserIsSilent:     "about to yield",
		standInForSilence: "look deaf",
	} {
		found := false
		for seed := rare[r]; seed < rare[r]+5000 && !found; seed++ {
			err := playClients(seed, r, nil)
			found = err != nil && strings.Contains(err.Error(), finding)
		}
		if !found {
			t.Errorf("without rule %d, no schedule fails with %q", r, finding)
		}
	}
}

// playClients runs one of the short schedules.
func playClients(seed uint64, without rule, trace *strings.Builder) error {
	switch {
	case seed%50 == 2:
		return playSurvivor(seed/50, without, trace)
	case seed%10 == 0:
		return playOneWay(seed/10, without)
	case seed%10 == 1:
		return playSplit(seed/10, without, trace)
	}
	return playReturn(seed, without, trace)
}

// playSplit lets both directors serve, and then one or both hear the other. The loser must announce nothing once it knows.
func playSplit(seed uint64, without rule, trace *strings.Builder) error {
	l := profiles[seed%7][0]
	w := newWorld(seed, fault{without: without}, l)
	c := &clients{world: w, chat: forever, due: forever}
	w.trace, w.clients, w.delay = trace, c, l/30
	routed := w.rng.IntN(2) == 0
	for _, h := range w.hosts {
		h.link.NoGateway = !routed
	}
	w.warmUp()
	apart := [paths]condition{broken, toClientsOnly, broken}
	w.hosts[0].out, w.hosts[1].out = apart, apart
	w.rewire()
	w.run(9*l + w.upTo(2*l))
	winner := w.hosts[0]              // by its id
	if routed && w.rng.IntN(2) == 0 { // by rule 5
		winner = oneOf(w, w.hosts[0], w.hosts[1])
		winner.out = [paths]condition{}
		w.rewire()
	} else {
		w.heal()
	}
	c.loser = winner.peer
	if w.run(3 * l); winner.Until() == 0 || c.loser.Until() != 0 {
		c.fail("the split has not ended as expected")
	}
	return w.err
}

// warmUp lets a new world choose its owner, and forget the gateways' first answers.
func (w *world) warmUp() {
	w.rewire()
	w.run(2*w.longest + max(w.longest, askGap))
}

// After a planned move, the former owner's last beacon may still say that it serves.
func TestAMajorityLeaseIsNotSilenced(t *testing.T) {
	b := newBench(lan, 0)
	b.hears(Beacon{State: Serving, HearsPeer: true}, 2*lan)
	b.backed = true
	b.Majority(b.now, b.now+lan)
	if state := b.run(b.Interval()); state != Serving || b.Voice().Restrained() {
		t.Errorf("it is %v, with voice %d", state, b.Voice())
	}
}
