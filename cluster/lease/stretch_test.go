package lease

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const second = time.Second

// unserved lets d pass, and returns for how long no fence was certain to be open.
func (w *world) unserved(d time.Duration) (lost time.Duration) {
	for end := w.now + d; w.now < end; {
		w.run(w.now + 2*ms)
		if h := w.owner(); h == nil || h.reliable <= w.now {
			lost += 2 * ms
		}
	}
	return lost
}

// loses returns an error if more than limit of the next d is without service.
func (w *world) loses(what string, d, limit time.Duration) error {
	if lost := w.unserved(d); lost > limit {
		return fmt.Errorf("%s costs %v, more than %v", what, lost, limit)
	}
	return nil
}

// stays returns an error if the VIPs have ever moved.
func (w *world) stays() error {
	if len(w.owners) != 1 {
		return fmt.Errorf("the VIPs have moved: %q", w.owners)
	}
	return nil
}

// strain gives the owner the longest lease for a long time, and waits until all is calm but for that.
func (w *world) strain() *host {
	owner := w.owner()
	w.stop(800*ms, w.others(owner)...)
	w.run(w.now + 1900*ms)
	return w.owner()
}

func (w *world) powerOff(h *host) { h.kill(); h.shut(0) }

func (w *world) awaitElection(h *host) {
	for end := w.now + 5*second; h.role != "leader" && w.now < end; {
		w.run(w.now + ms/100)
	}
}

// stalls stops some hosts three times. Only the first time may cost anything.
func stalls(who func(*world) []*host, first time.Duration, mayMove bool) func(*world) error {
	return func(w *world) error {
		w.stop(second, who(w)...)
		err := w.loses("the first stall", 5*second, first)
		if mayMove {
			w.owners = w.owners[len(w.owners)-1:]
		}
		for range 2 {
			w.stop(2*second, who(w)...)
			err = errors.Join(err, w.loses("a later stall", 6*second, 0))
		}
		return errors.Join(err, w.stays())
	}
}

// overloads are the cases that stretching must bear, and what it must not slow down. Each begins in a calm cluster
// of three.
var overloads = []struct {
	name string
	run  func(w *world) error
}{
	{"stalls of the owner", stalls(func(w *world) []*host { return []*host{w.owner()} }, 150*ms, true)},
	{"stalls of the standbys", stalls(func(w *world) []*host { return w.others(w.owner()) }, 900*ms, false)},
	{"stalls of all", stalls(func(w *world) []*host { return w.nodes }, 900*ms, false)},
	{"a queue that fills", func(w *world) (err error) {
		for by := 10 * ms; by <= 400*ms; by += 10 * ms {
			w.slow["d1"] = delay{by, w.now + 12*second}
			err = errors.Join(err, w.loses("a growing queue", 12*ms, 0))
		}
		return errors.Join(err, w.loses("a full queue", 15*second, 0), w.stays())
	}},
	{"a queue that is full at once", func(w *world) error {
		w.slow["d1"] = delay{400 * ms, w.now + 12*second}
		for _, h := range w.others(w.owner()) { // no other director can take over
			h.machine.cfg.Witness = true
		}
		return w.loses("a full queue", 12*second, 1500*ms)
	}},
	{"a deaf leader", func(w *world) error {
		w.deafen(w.owner(), time.Minute)
		return w.loses("a deaf leader", 6*second, 400*ms)
	}},
	{"a calm host loss", func(w *world) error {
		w.powerOff(w.owner())
		return w.loses("a host loss", 2*second, 310*ms)
	}},
	{"a host loss under strain", func(w *world) error {
		w.powerOff(w.strain())
		return w.loses("a host loss", 6*second, 2510*ms)
	}},
	{"a host loss after the strain", func(w *world) error {
		owner := w.strain()
		var err error
		for end := w.now + leasing.LastingStrain + 3*second; w.now < end && err == nil; {
			if err = w.loses("shrinking", 100*ms, 0); !owner.machine.Settled() {
				return errors.New("the voters cannot change")
			}
			if left := owner.machine.until - owner.clock(); left > owner.machine.renewal.Length {
				return fmt.Errorf("a lease of %v has not been renewed by requests for %v", left, owner.machine.renewal.Length)
			}
		}
		w.powerOff(owner)
		return errors.Join(err, w.loses("a host loss", 4*second, 310*ms))
	}},
	{"a queue that fills as fast as time passes", func(w *world) (err error) {
		owner := w.owner()
		for began := w.now; w.now < began+400*ms; {
			w.slow[owner.id] = delay{w.now - began, w.now + 3*second}
			err = errors.Join(err, w.loses("a growing queue", 2*ms, 0))
		}
		return errors.Join(err, w.loses("a full queue", 2*second, 0), w.stays())
	}},
	{"a lost request", func(w *world) error {
		owner := w.owner()
		for _, h := range w.others(owner) {
			w.lost[[2]string{owner.id, h.id}] = w.now + owner.machine.round - owner.clock() + 10*ms
		}
		for range 50 {
			if err := w.shortAfter(10 * ms); err != nil {
				return err
			}
		}
		return nil
	}},
	{"a host loss after short stalls", func(w *world) (err error) {
		for range 10 {
			w.stop(150*ms, w.owner())
			err = errors.Join(err, w.loses("a short stall", 400*ms+w.upTo(100*ms), 0))
		}
		w.powerOff(w.owner())
		return errors.Join(err, w.loses("a host loss", 4*second, 610*ms))
	}},
	{"stalls that grow", func(w *world) (err error) {
		for _, d := range []time.Duration{160 * ms, 400 * ms, 900 * ms, 2000 * ms} {
			w.run(w.owner().trueTime(w.owner().machine.renewal.Asked) + 195*ms) // just before a round
			w.stop(d, w.nodes...)
			err = errors.Join(err, w.loses("a stall", 5*second, 0))
		}
		return errors.Join(err, w.stays())
	}},
	{"hosts that are short of processor time", func(w *world) (err error) {
		owner := w.owner()
		for _, h := range w.nodes {
			w.slow[h.id] = delay{20 * ms, w.now + 10*second}
		}
		for _, d := range []time.Duration{0, 110 * ms, 110 * ms, 110 * ms, 110 * ms, 1500 * ms} {
			w.run(owner.trueTime(owner.machine.round) - ms)
			w.stop(d, owner)
			err = errors.Join(err, w.loses("a stall", d+60*ms, 0))
		}
		return errors.Join(err, w.stays())
	}},
	{"a planned move under slight strain", func(w *world) error {
		owner := w.owner()
		next := w.others(owner)[0]
		w.stop(160*ms, owner)
		w.run(w.now + second)
		owner.do(func() { owner.raft.transfer(next.id) })
		if w.run(w.now + second); w.owner() != next || next.machine.Stretch().Length != 2*length {
			return fmt.Errorf("%s reports %+v", next.id, next.machine.Stretch())
		}
		return nil
	}},
	{"a failover after a stall that was hardly too long", func(w *world) error {
		w.stop(350*ms, w.owner())
		w.run(w.now + 10*second)
		w.powerOff(w.owner())
		return w.loses("a host loss", 4*second, 1810*ms)
	}},
	{"a hiccup", func(w *world) error {
		w.stop(120*ms, w.others(w.owner())...)
		err := w.loses("a hiccup", leasing.BriefStrain+3*second, 0)
		w.powerOff(w.owner())
		return errors.Join(err, w.loses("a host loss", 4*second, 310*ms))
	}},
	{"a standby that is gone", func(w *world) error {
		w.powerOff(w.nodes[2])
		w.run(w.now + second)
		if s := w.owner().machine.Stretch(); s.Length != 0 {
			return fmt.Errorf("the lease is stretched: %+v", s)
		}
		return nil
	}},
	{"an older release", func(w *world) error {
		w.nodes[2].profile.Stretch = 0
		w.powerOff(w.strain())
		return w.loses("a host loss", 4*second, 360*ms)
	}},
	{"a planned move under strain", func(w *world) error {
		owner := w.strain()
		next := w.others(owner)[0]
		owner.do(func() { owner.raft.transfer(next.id) })
		err := w.loses("a planned move", second, 20*ms)
		if w.owner() != next {
			return fmt.Errorf("%s does not serve after a second", next.id)
		}
		w.stop(second, w.nodes...)
		return errors.Join(err, w.loses("a stall after the move", 3*second, 0))
	}},
	{"a planned move to a restarted voter", func(w *world) error {
		owner := w.strain()
		next := w.others(owner)[0]
		w.run(w.now + 2*second)
		next.kill()
		next.start()
		w.run(w.now + 400*ms)
		w.powerOff(w.others(owner)[1])
		owner.do(func() { owner.raft.transfer(next.id) })
		if err := w.loses("a planned move", second, 20*ms); err != nil || w.owner() == next {
			return err
		}
		return fmt.Errorf("%s does not serve after a second", next.id)
	}},
	{"a transfer whose target is lost", func(w *world) error {
		owner := w.strain()
		next := w.others(owner)[0]
		owner.do(func() { owner.raft.transfer(next.id) })
		w.awaitElection(next)
		w.run(w.now + ms)
		w.powerOff(next)
		w.run(w.now + 2*second)
		if h := w.owner(); h == nil && owner.machine.Bound("") > owner.clock() {
			return errors.New("a lease that nobody uses still binds")
		}
		return nil
	}},
	{"a leadership that ends unseen", func(w *world) error {
		owner := w.strain()
		owner.unseen = true
		owner.do(func() { owner.raft.follow(owner.term) })
		return errors.Join(w.loses("two elections", 5*second, 0), w.stays())
	}},
	{"an election that takes long", func(w *world) error {
		owner := w.strain()
		w.slow[owner.id] = delay{800 * ms, w.now + 10*second} // each vote comes too late for some elections
		owner.profile.Election = 300 * ms
		owner.do(func() { owner.raft.follow(owner.term) })
		return errors.Join(w.loses("failing elections", 12*second, 0), w.stays())
	}},
}

// traps are schedules that chance finds too rarely. Each has two owners without its rule.
var traps = map[rule]func(w *world){
	keepEarlier: func(w *world) { // the fence of the last run stays open
		owner := w.strain()
		w.run(w.now + 2*second)
		w.stuck = true
		owner.kill()
		owner.start()
		w.run(w.now + 310*ms)
		owner.do(func() { owner.raft.stand(true) })
		w.awaitElection(owner)
		w.deafen(owner, time.Minute)
	},
	durableTerm: func(w *world) { // the lease rests on a voter that has not heard of the term
		former := w.strain()
		next, voter := w.others(former)[0], w.others(former)[1]
		w.run(w.now + 2*second)
		w.noRaft[voter.id] = w.now + 3500*ms
		former.do(func() { former.raft.transfer(next.id) })
		w.run(w.now + 500*ms)
		w.lost[[2]string{next.id, former.id}] = time.Hour
		w.run(w.now + 2600*ms)
		voter.kill()
		voter.start()
		w.cut[[2]string{next.id, former.id}], w.cut[[2]string{next.id, voter.id}] = time.Hour, time.Hour
		w.run(w.now + 410*ms)
		former.do(func() { former.raft.stand(true) })
	},
}

// spring runs a trap, and returns the broken promises.
func spring(trap func(*world), without rule) (bad []string) {
	for seed := uint64(1); seed <= 20; seed++ {
		w := scenario{nodes: 3, voters: 3, without: without}.start(seed, "", nil)
		trap(w)
		w.run(w.now + 4*second)
		bad = append(bad, w.bad...)
	}
	return bad
}

// bear runs all overloads with some seeds, and returns the first failure.
func bear(without rule, seeds uint64) error {
	for seed := uint64(1); seed <= seeds; seed++ {
		for _, o := range overloads {
			var trace strings.Builder
			w := scenario{nodes: 3, voters: 3, without: without}.start(seed, "", &trace)
			w.run(w.now + second + w.upTo(second))
			if err := o.run(w); err != nil || len(w.bad) > 0 {
				return fmt.Errorf("%s, seed %d: %v; %q\n%s", o.name, seed, err, w.bad, trace.String())
			}
		}
	}
	return nil
}

func TestSimulationBearsOverload(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	if err := bear("", 30); err != nil {
		t.Fatal(err)
	}
}

// sharedRules protect the leases of groups too.
var sharedRules = []rule{
	leasing.StretchEarly, leasing.Remember, leasing.AfterFailover, leasing.Inherit, leasing.Taper, leasing.Withdraw,
	leasing.AdaptPatience, leasing.ExcuseStall, leasing.Grade, leasing.AwaitRepeat, leasing.HeedSlowing, leasing.MeasureSilence,
	leasing.HeedStarvation,
}

// TestSimulationNeedsEachRule switches each rule of stretching off.
func TestSimulationNeedsEachRule(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	safety := []rule{voidGrants, orderProbes, keepEarlier, durableTerm, sameTerm, awaitTheShut}
	service := []rule{outlive, missedElection, campaign, releaseLong, stayFollower, recallBinding}
	for _, r := range slices.Concat(safety, service, sharedRules) {
		t.Run(string(r), func(t *testing.T) {
			t.Parallel()
			if !slices.Contains(safety, r) {
				err := bear(r, 30)
				if err == nil {
					t.Fatal("all overloads pass without it")
				}
				t.Log(strings.SplitN(err.Error(), "\n", 2)[0])
				return
			}
			if trap := traps[r]; trap != nil {
				if with, without := spring(trap, ""), spring(trap, r); len(with) > 0 || len(without) == 0 {
					t.Errorf("two owners with it: %q; without it: %q", with, without)
				}
				return
			}
			s := scenario{nodes: 3, voters: 3, overload: true, without: r}
			for seed := uint64(1); seed < 20_000; seed++ {
				w := s.play(seed, "", nil)
				if w.run(w.now + timing.MaxLease/3); len(w.bad) > 0 {
					t.Logf("schedule %d: %s", seed, w.bad[0])
					return
				}
			}
			t.Error("no schedule has two owners without it")
		})
	}
}

// TestStretchReportsWhatIsGranted: a long request that nobody answers stretches nothing.
func TestStretchReportsWhatIsGranted(t *testing.T) {
	w := scenario{nodes: 3, voters: 3}.start(1, "", nil)
	owner := w.owner()
	w.stop(800*ms, w.others(owner)...)
	if w.run(owner.trueTime(owner.machine.renewal.Asked) + 210*ms); owner.machine.renewal.Length <= length || owner.machine.Stretch().Length != 0 {
		t.Errorf("it asks for %v, and reports %+v", owner.machine.renewal.Length, owner.machine.Stretch())
	}
	w.run(w.now + 2*second)
	if s := owner.machine.Stretch(); s.Length != owner.profile.Stretch || s.Cause != SlowVoters || s.Since < owner.clock()-1500*ms {
		t.Errorf("at %v it reports %+v", owner.clock(), s)
	}
}

// TestTenureFollowsTheTerm: a tenure goes on through an election, and the next one begins in that term.
func TestTenureFollowsTheTerm(t *testing.T) {
	w := scenario{nodes: 3, voters: 3}.start(1, "", nil)
	owner := w.strain()
	before := owner.machine.tenures.current
	owner.do(func() { owner.raft.follow(owner.term) })
	w.run(w.now + second)
	if now := owner.machine.tenures.current; now.Leased != before.Leased || now.Ended != 0 || now.Term != owner.term || now.Term == before.Term {
		t.Errorf("in term %d the tenure is %+v; it was %+v", owner.term, now, before)
	}
}

// TestReleaseThatOneVoterHearsLate: the successor asks that voter again at once.
func TestReleaseThatOneVoterHearsLate(t *testing.T) {
	w := scenario{nodes: 3, voters: 3}.start(1, "", nil)
	owner := w.strain()
	w.powerOff(owner)
	for i, h := range w.others(owner) {
		h.after(time.Duration(1+3*i)*ms, func() { h.machine.HandleRelease(owner.id, Release{Term: owner.term, Sent: owner.clock()}) })
	}
	if err := w.loses("a crash", second, 30*ms); err != nil {
		t.Error(err)
	}
}

// TestDeposedTargetTakesNoRelay: only a node that serves is spared Hold(0) when raft deposes it.
func TestDeposedTargetTakesNoRelay(t *testing.T) {
	w := scenario{nodes: 3, voters: 3}.start(1, "", nil)
	target := w.nodes[1]
	w.powerOff(w.nodes[0])
	w.lost[[2]string{target.id, w.nodes[2].id}] = time.Hour
	w.awaitElection(target)
	w.run(w.now + 10*ms)
	target.receives = w.now + length
	target.do(func() { target.raft.follow(target.term + 1) })
	if left := target.receives - w.now; left > deposed {
		t.Errorf("it takes relayed packets for another %v", left)
	}
}
