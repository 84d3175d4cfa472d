package pair

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// profiles lists the leases that the hosts of one world choose from at each start.
var profiles = [][]time.Duration{
	{300 * ms},
	{300 * ms},
	{300 * ms},
	{30 * ms},
	{30 * ms},
	{100 * ms},
	{2000 * ms},
	{300 * ms, 100 * ms},
	{30 * ms, 100 * ms},
	{2000 * ms, 300 * ms},
	{300 * ms, 2000 * ms, 1000 * ms},
}

func oneOf[T any](w *world, choices ...T) T { return choices[w.rng.IntN(len(choices))] }

// play runs one schedule: 100 L of faults, and then calm. It checks the guarantee throughout, and
// with it that two owners become one within 4 L of a repair.
func play(seed uint64, seeded fault, trace *strings.Builder) error {
	leases := profiles[seed%uint64(len(profiles))]
	w := newWorld(seed, seeded, leases...)
	l, shortest := w.longest, slices.Min(leases)
	w.trace, w.backdate = trace, w.rng.IntN(2) == 0
	w.delay = oneOf(w, shortest/300, shortest/30, shortest/6)
	if (seeded == fault{} || seeded.without == dateAfterHearing || seeded.without == awaitHearing) && seed/uint64(len(profiles))%2 == 1 || seeded.without == awaitPromise {
		w.stretch = oneOf(w, 3*l, 8*l)
	}
	w.slow = seed%4 == 0
	w.listens = seeded == fault{} && seed%2 == 0 || seeded.without == listenFirst
	lends := seed%3 == 0 && (seeded == fault{} || slices.Contains(lenderRules, seeded.without))
	lender := w.hosts[seed/3%2]
	if lends {
		lender.loan, lender.peer.loan = Loan{Lender: true, Index: 1}, Loan{Index: 1 + seed/6%2}
	}
	if w.hosts[0].older, w.hosts[1].older = true, true; !seeded.released {
		w.hosts[0].older, w.hosts[1].older = w.rng.IntN(8) == 0, w.rng.IntN(8) == 0
		w.exact, w.eager = w.rng.IntN(4) != 0, w.rng.IntN(4) == 0
	}
	if seeded == (fault{}) && seed%13 < 3 {
		w.removeGateways()
	}
	strike := w.strike
	if !seeded.released && seed%5 == 0 {
		strike = w.strikeAroundACrash
	}
	pace := oneOf(w, l/2, 2*l, 6*l)
	spared := oneOf(w, w.hosts[0], w.hosts[1], nil) // its link and gateway always work
	for w.now < 100*l && w.err == nil {
		w.run(w.upTo(pace))
		strike(oneOf(w, w.hosts[0], w.hosts[1]), leases)
		if spared != nil {
			spared.out[link], spared.gatewayWorks = works, true
		}
		w.rewire()
	}
	if w.err != nil {
		return w.err
	}
	for _, h := range w.hosts { // the rest expects gateways
		h.link = Link{}
	}
	if w.listens {
		if err := w.stallAtStart(); err != nil {
			return err
		}
	}
	if !lends {
		return w.calm()
	}
	if err := w.endlessLoan(lender); err != nil {
		return err
	}
	lender.loan = Loan{}
	return w.calm()
}

// removeGateways leaves at least one host with a neighbour that stands in.
func (w *world) removeGateways() {
	for i, h := range w.hosts {
		h.link.NoGateway, h.standIn = true, !h.older && (i == 0 || w.rng.IntN(2) == 0)
	}
	w.rewire()
}

// strike does one thing to a host or to its side of the network.
func (w *world) strike(h *host, leases []time.Duration) {
	l := w.longest
	switch w.rng.IntN(14) {
	case 0, 1:
		h.out = [paths]condition{broken, broken, broken}
	case 2, 3:
		for path := range h.out {
			h.out[path] = oneOf(w, works, broken, broken, lossy, late)
		}
	case 4:
		w.heal()
	case 5:
		h.gatewayWorks = !h.gatewayWorks
	case 6, 7:
		h.pause, h.stopAt = w.upTo(oneOf(w, l, 2*l, 8*l)), w.rng.IntN(steps)
	case 8:
		w.kill(h, w.upTo(oneOf(w, l/6, 4*l)))
		if h.lease = oneOf(w, leases...); !h.older && w.rng.IntN(3) != 0 {
			w.cleanUp(h)
		}
	case 9, 10:
		h.leads, h.peer.leads = w.rng.IntN(2) == 0, w.rng.IntN(8) == 0
		if w.stretch != 0 {
			h.stretch = oneOf(w, 0, w.stretch, w.stretch)
		}
	case 11:
		h.class = oneOf[uint8](w, 0, 0, 1, 2, NotReady)
		h.link.Unplugged = h.class == NotReady && w.now%2 == 0
	case 12:
		h.out[port] = oneOf(w, works, late)
	case 13:
		if !h.dead && h.step == readClock && w.now >= h.paused && h.Until() != 0 {
			w.release(h)
		}
	}
}

// calm ends the faults, except that one host and the gateway may be lost for good. Then a host must
// serve soon, and without a gap.
func (w *world) calm() error {
	l, h := w.longest, oneOf(w, w.hosts[0], w.hosts[1])
	w.heal()
	h.class, h.peer.class, h.leads, h.peer.leads = 0, oneOf[uint8](w, 0, 1, NotReady), false, false
	h.pause, h.peer.pause = 0, 0
	w.run(max(h.paused, h.peer.paused, h.next, h.peer.next) - w.now)
	limit := 8*l + w.stretch // late messages arrive for 4 L
	if w.rng.IntN(2) == 0 {
		w.kill(h.peer, forever)
	}
	if w.rng.IntN(2) == 0 {
		h.gatewayWorks, h.peer.gatewayWorks = false, false
		limit += 6*l + 3*askGap
	} else {
		limit += askGap
	}
	w.rewire()
	began := w.now
	w.run(limit + 5*l)
	if w.err == nil && w.unserved > began+limit {
		return fmt.Errorf("nobody serves at %v, although it is calm since %v", w.unserved, began)
	}
	w.crashInCalm()
	return w.err
}

// seeds reads PAIR_SEED, the first seed, and PAIR_SCHEDULES, their number.
func seeds() (first, schedules uint64) {
	first, schedules = 1, 2000
	if n, err := strconv.ParseUint(os.Getenv("PAIR_SCHEDULES"), 10, 64); err == nil {
		schedules = n
	}
	if n, err := strconv.ParseUint(os.Getenv("PAIR_SEED"), 10, 64); err == nil {
		first = n
	}
	return first, schedules
}

// TestSimulation runs fault schedules. A single schedule logs its ticks.
func TestSimulation(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	first, schedules := seeds()
	var trace *strings.Builder
	if schedules == 1 {
		trace = new(strings.Builder)
		defer func() { t.Log(trace) }()
	}
	failed := 0
	for seed := first; seed < first+schedules && failed < 10; seed++ {
		if err := cmp.Or(play(seed, fault{}, trace), playClients(seed, 0, trace)); err != nil {
			failed++
			t.Errorf("PAIR_SEED=%d PAIR_SCHEDULES=1: %v", seed, err)
		}
	}
}

// TestTwoPausesInARow repeats schedules that occur once in some hundred thousand.
func TestTwoPausesInARow(t *testing.T) {
	for _, seed := range []uint64{194969, 223986, 511571} {
		if with, without := play(seed, fault{released: true}, nil), play(seed, fault{released: true, without: sendInTime}, nil); with != nil || without == nil {
			t.Errorf("seed %d: %v; without the rule: %v", seed, with, without)
		}
	}
}

// TestRareChangesOfProfile repeats such schedules with unequal leases.
func TestRareChangesOfProfile(t *testing.T) {
	for seed, r := range map[uint64]rule{463725: dateAfterHearing, 298659: awaitHearing} {
		if with, without := play(seed, fault{released: true}, nil), play(seed, fault{released: true, without: r}, nil); with != nil || without == nil {
			t.Errorf("seed %d: %v; without the rule: %v", seed, with, without)
		}
	}
	if err := play(760351, fault{released: true}, nil); err != nil { // a paused host is killed with a request in its socket
		t.Error(err)
	}
}

// TestSimulationFindsSeededFaults covers the faults that soon break the guarantee. TestRules covers
// every rule.
func TestSimulationFindsSeededFaults(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	rare := map[fault]uint64{{noPeerRecall: true}: 18_200, {without: countFromSend}: 16_500, {noLock: true}: 3_700} // the first seeds
	for name, seeded := range map[string]fault{
		"1 a wait of half a lease":         {without: fullWait},
		"1 a wait from before the claim":   {without: countFromSend},
		"2 no restart after a stall":       {without: restartOnStall},
		"3 a lapsed permit is renewed":     {without: lapse},
		"4 older beacons count":            {without: ignoreOlder},
		"4 sockets are emptied late":       {drainsLate: true},
		"5 the hearer does not yield":      {without: hearerYields},
		"the peer's lease is forgotten":    {noPeerRecall: true},
		"10 grants during the permit":      {without: withholdGrant},
		"10 grants before the fence shuts": {without: awaitFence},
		"10 a claim outlives a grant":      {without: grantEndsClaim},
		"13 it serves during a promise":    {without: awaitPromise},
		"15 an old echo counts":            {without: freshEcho},
		"15 a notice outlives a grant":     {without: grantEndsNotice},
		"15 an agent starts meanwhile":     {noLock: true},
		"longer leases are forgotten":      {noRecall: true},
	} {
		t.Run(name, func(t *testing.T) {
			const schedules = 10_000
			for seed := rare[seeded]; seed < rare[seeded]+schedules; seed++ {
				if err := play(seed, seeded, nil); err != nil && strings.HasPrefix(err.Error(), "both serve") {
					t.Logf("seed %d: %v", seed, err)
					return
				}
			}
			t.Errorf("%d schedules keep the guarantee", schedules)
		})
	}
}

// stallAtStart starts an agent beside a lone owner, and stalls it after its first ticks. The owner must serve on.
func (w *world) stallAtStart() error {
	l, late := w.longest, oneOf(w, w.hosts[0], w.hosts[1])
	if late.lease != late.peer.lease || w.delay > l/30 { // it is certain to hear the owner only in time
		return nil
	}
	w.bootBoth()
	w.kill(late, forever)
	w.servesWithin(late.peer, 10*l+w.stretch+3*askGap)
	w.kill(late, l)
	w.run(l + w.upTo(l/2))
	late.pause, late.stopAt = 2*l, readClock
	began := w.now
	if w.run(4 * l); w.err == nil && w.unserved > began {
		return errors.New("a starting agent interrupts the owner")
	}
	return w.err
}

func TestSimulationNeedsToListenFirst(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	for seed := range uint64(20_000) {
		if err := play(seed, fault{without: listenFirst}, nil); err != nil && strings.Contains(err.Error(), "interrupts") {
			t.Logf("seed %d: %v", seed, err)
			return
		}
	}
	t.Error("no schedule fails without the rule")
}
