package grouplease

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A story is a fixed schedule. It begins in a calm cluster, in which d1 owns slot 1, and d2 owns slot 2.
type story struct {
	name  string
	in    scenario
	needs leasing.Rule // it fails without this rule
	run   func(w *world, d1, d2, d3 *host)
}

// tell runs s, and returns what was wrong.
func (s story) tell(seed uint64, without leasing.Rule, trace *strings.Builder) string {
	s.in.without = without
	w := s.in.start(seed, trace)
	w.run(second + w.upTo(100*ms))
	w.expect(1, "d1")
	w.expect(2, "d2")
	w.log("the story begins")
	s.run(w, w.hosts[0], w.hosts[1], w.hosts[min(2, len(w.hosts)-1)])
	return w.bad
}

// loses lets d pass, of which slot 1 may be unserved for limit.
func (w *world) loses(d, limit time.Duration) {
	before := w.lost[1]
	if w.run(d); w.lost[1]-before > limit {
		w.fail("slot 1 is not served for %v, more than %v", w.lost[1]-before, limit)
	}
}

// expect checks the owners that a slot has had. The last one must serve it.
func (w *world) expect(id slot.ID, owners ...string) {
	if !slices.Equal(w.owners[id], owners) || w.owner(id) != w.host(owners[len(owners)-1]) {
		w.fail("slot %d has had the owners %q, want %q; it is served: %t", id, w.owners[id], owners, w.owner(id) != nil)
	}
}

// strain gives d1 the longest lease for a long time.
func (w *world) strain() {
	w.stop(750*ms, w.hosts...)
	w.run(1400 * ms)
	w.expect(1, "d1")
}

func (w *world) cutOff(d time.Duration, from *host, to ...*host) { w.sever(d, []*host{from}, to) }

// stalls stops some hosts three times. Only the first time may cost anything.
func (w *world) stalls(first time.Duration, who func() []*host) {
	w.stop(second, who()...)
	w.loses(9*second, first)
	for range 2 {
		w.stop(2*second, who()...)
		w.loses(6*second, 0)
	}
}

// placeAnew deletes the group in slot 2, and creates one that prefers the last host.
func placeAnew(w *world, _, _, last *host) {
	w.regroup(1, slot.Default)
	w.run(second)
	last.rank[2], w.owners[2] = 2, nil
	w.regroup(1, 2)
	w.run(10 * ms)
	last.lags = w.now + 200*ms
	w.run(2 * second)
	if w.expect(2, last.id); last.tenures[2].Rise != lease.Placed {
		w.fail("its tenure is %+v", last.tenures[2])
	}
}

var stories = []story{
	// Failovers.
	{"a host loss", three, "", func(w *world, d1, d2, d3 *host) {
		before := w.lost[2]
		d1.powerOff()
		w.loses(2*second, 340*ms)
		if w.expect(1, "d1", "d2"); w.lost[2] != before {
			w.fail("the other owner's group has a gap")
		}
	}},
	{"a host loss in a pair", couple, "", func(w *world, d1, d2, _ *host) {
		before := w.lost[2]
		d1.powerOff()
		w.loses(2*second, 700*ms)
		if w.expect(1, "d1", "d2"); w.lost[2] != before {
			w.fail("the other owner's group has a gap")
		}
		d1.start()
		w.loses(4*second, 0)
		w.expect(1, "d1", "d2")
	}},
	{"a host loss with a witness", witness, "", func(w *world, d1, _, _ *host) {
		d1.powerOff()
		w.loses(2*second, 340*ms)
		w.expect(1, "d1", "d2")
	}},
	{"a deaf owner", three, leasing.Withdraw, func(w *world, d1, _, _ *host) {
		w.sever(forever, w.hosts, []*host{d1})
		w.loses(6*second, 400*ms)
		w.expect(1, "d1", "d2")
	}},
	{"a deaf owner in a pair", couple, SpareClaim, func(w *world, d1, d2, _ *host) {
		w.cutOff(4*second, d2, d1) // the beacons still pass, so d1 keeps its permit
		if w.loses(3*second, 0); d2.machine.Bound(1) > d2.clock() {
			w.fail("d2 is bound for another %v, and cannot claim the group", d2.machine.Bound(1)-d2.clock())
		}
		if w.loses(2*second, 0); d1.machine.Status(1).Until == 0 {
			w.fail("d1 has no lease after the repair")
		}
		w.expect(1, "d1")
	}},
	{"a deaf successor", five, InTouch, func(w *world, d1, d2, _ *host) {
		d2.give(2, w.hosts[4])
		w.run(100 * ms)
		w.sever(forever, w.hosts, []*host{d2})
		d2.kill()
		d2.start()
		w.run(second + w.upTo(2*second))
		d1.powerOff()
		w.loses(2*second, 340*ms)
		w.expect(1, "d1", "d3")
	}},
	{"a director that does not hear the owner", three, HeedBusy, func(w *world, d1, d2, d3 *host) {
		d2.old = true
		w.cutOff(forever, d1, d3)
		for range 30 {
			if w.run(100 * ms); d3.machine.Wants().Has(1) {
				w.fail("d3 asks for a slot that is served")
			}
		}
	}},
	{"two successors at once", three, GiveWay, func(w *world, d1, d2, d3 *host) {
		d1.powerOff()
		w.run(120 * ms)
		w.cutOff(190*ms, d2, d3)
		w.loses(2*second, 450*ms)
		w.expect(1, "d1", "d2")
	}},
	{"two successors that have lost touch", three, "", func(w *world, d1, d2, d3 *host) {
		d1.powerOff()
		w.run(50 * ms)
		w.cutOff(260*ms, d2, d3)
		if w.loses(2*second, 450*ms); w.owner(1) == d3 { // each has taken the other for lost
			d2 = d3
		}
		w.expect(1, "d1", d2.id)
	}},
	{"a group that is deleted", three, AwaitTable, func(w *world, _, _, d3 *host) {
		d3.lags = w.now + 100*ms
		w.regroup(1, slot.Default)
		if w.run(second); len(w.owners[2]) != 1 || w.owner(2) != nil {
			w.fail("it has had the owners %q", w.owners[2])
		}
	}},
	{"a new group, of which its favourite learns late", three, AwaitAll, placeAnew},
	{"the same in a pair", couple, "", placeAnew},

	// Restarts.
	{"a restarted voter that is needed", three, RecallNote, func(w *world, d1, d2, d3 *host) {
		d3.kill()
		d3.start()
		w.run(450 * ms)
		d2.powerOff()
		w.loses(3*second, 0)
	}},
	{"a restarted owner under strain", three, EndFormer, func(w *world, d1, _, _ *host) {
		w.strain()
		d1.kill()
		d1.start()
		w.loses(4*second, 400*ms)
	}},

	// Planned moves.
	{"a transfer", three, "", func(w *world, d1, _, d3 *host) {
		d1.give(1, d3)
		w.loses(second, 5*ms)
		w.expect(1, "d1", "d3")
		if from, to := d1.tenures[1], d3.tenures[1]; from.Heir != "d3" || to.Rise != lease.Handover || to.Former != "d1" || to.Reason != "a transfer" {
			w.fail("the tenures are %+v and %+v", from, to)
		}
	}},
	{"a transfer in a pair", couple, "", func(w *world, d1, d2, _ *host) {
		d1.give(1, d2)
		w.loses(2*second, 10*ms)
		w.expect(1, "d1", "d2")
	}},
	{"a transfer to a lost director", three, "", func(w *world, d1, _, d3 *host) {
		d3.powerOff()
		d1.give(1, d3)
		w.loses(second, 0)
		if w.expect(1, "d1"); d1.machine.Status(1).Heir != "" {
			w.fail("the move is not called off")
		}
	}},
	{"a transfer to a barred director", three, "", func(w *world, d1, _, d3 *host) {
		d3.setFitness(1, lease.Fitness{Barred: true})
		d1.give(1, d3)
		w.loses(second, 0)
		w.expect(1, "d1")
	}},
	{"an owner that stops", three, "", func(w *world, d1, _, _ *host) {
		d1.quit(100 * ms)
		w.loses(second, 10*ms)
		w.expect(1, "d1", "d2")
	}},
	{"a fault of the owner, which ends", three, "", func(w *world, d1, d2, _ *host) {
		w.run(leasing.SteadyTime)
		d2.setFitness(1, lease.Fitness{Class: 1})
		d1.setFitness(1, lease.Fitness{Class: 1})
		w.loses(second, 5*ms)
		d1.setFitness(1, lease.Fitness{})
		w.loses(2*leasing.SteadyTime, 0)
		w.expect(1, "d1", "d3")
		w.expect(2, "d2")
	}},
	{"a primary that changes", three, "", func(w *world, d1, d2, d3 *host) {
		for _, h := range w.hosts {
			h.setFitness(1, lease.Fitness{Barred: true})
		}
		if w.run(second); w.owner(1) != nil {
			w.fail("a barred director serves")
		}
		for _, h := range []*host{d3, d2, d1} {
			h.setFitness(1, lease.Fitness{Class: 2})
			w.loses(second, 110*ms)
			h.setFitness(1, lease.Fitness{Barred: true})
		}
		w.expect(1, "d1", "d3", "d2", "d1")
	}},
	{"changes of the voters", changing, "", func(w *world, d1, d2, d3 *host) {
		for _, h := range []*host{w.hosts[3], w.hosts[4], w.hosts[3]} {
			before := w.hosts[0].last().votes(h)
			w.reseat(h, false)
			if w.loses(600*ms, 0); w.hosts[0].last().votes(h) == before {
				w.fail("the voters cannot change")
			}
		}
	}},
	{"answers from before a change of the voters", changing, FreshGrants, func(w *world, d1, _, _ *host) {
		d1.stand()
		w.run(second)
		d1.queue = 100 * ms
		w.run(150 * ms)
		w.cutOff(forever, d1, w.others(d1)...)
		w.reseat(w.hosts[3], false)
		until, changed := d1.machine.groups[1].until, len(d1.Voters()) == 4
		if w.run(110 * ms); d1.machine.groups[1].until > until || !changed {
			w.fail("they renew the lease, or the voters have not changed")
		}
	}},

	// Stretching.
	{"stalls of the owner", three, leasing.AfterFailover, func(w *world, _, _, _ *host) {
		w.stalls(150*ms, func() []*host { return []*host{w.owner(1)} })
		w.expect(1, "d1", "d2")
	}},
	{"stalls of the others", three, "", func(w *world, d1, _, _ *host) {
		w.stalls(900*ms, func() []*host { return w.others(d1) })
		w.expect(1, "d1")
	}},
	{"a stall of the others, which come first", three, Resume, func(w *world, d1, _, d3 *host) {
		d1.give(1, d3)
		w.run(second)
		w.stop(second, w.others(d3)...)
		w.loses(2*second, 900*ms)
		w.expect(1, "d1", "d3")
	}},
	{"stalls of all", three, leasing.Remember, func(w *world, _, _, _ *host) {
		w.stalls(900*ms, func() []*host { return w.hosts })
		w.expect(1, "d1")
	}},
	{"a stall from which the owner wakes last", three, leasing.ExcuseStall, func(w *world, d1, _, _ *host) {
		w.stop(second, w.hosts...)
		w.stop(second+50*ms, d1)
		w.run(2 * second)
		w.expect(1, "d1")
	}},
	{"a queue that fills", three, leasing.StretchEarly, func(w *world, d1, _, _ *host) {
		for d1.queue < 400*ms {
			d1.queue += 10 * ms
			w.loses(12*ms, 0)
		}
		w.loses(10*second, 0)
		w.expect(1, "d1")
	}},
	{"a queue that is full at once", three, leasing.AdaptPatience, func(w *world, d1, d2, d3 *host) {
		d2.setFitness(1, lease.Fitness{Barred: true})
		d3.setFitness(1, lease.Fitness{Barred: true})
		d1.queue = 700 * ms
		w.loses(10*second, 2500*ms)
	}},
	{"a host loss under strain", three, "", func(w *world, d1, _, _ *host) {
		w.strain()
		if s := d1.machine.Status(1).Stretch; s.Length != d1.profile.Stretch || s.Cause != lease.SlowLeader {
			w.fail("d1 reports %+v", s)
		}
		d1.powerOff()
		w.loses(4*second, 2510*ms)
	}},
	{"a host loss after the strain", three, leasing.Taper, func(w *world, d1, _, _ *host) {
		w.strain()
		w.loses(leasing.LastingStrain+3*second, 0)
		d1.powerOff()
		w.loses(2*second, 340*ms)
	}},
	{"a host loss after short stalls", three, leasing.Grade, func(w *world, d1, _, _ *host) {
		for range 10 {
			w.stop(150*ms, d1)
			w.loses(400*ms+w.upTo(100*ms), 0)
		}
		d1.powerOff()
		w.loses(2*second, 640*ms)
	}},
	{"a transfer under slight strain", three, leasing.Grade, func(w *world, d1, _, d3 *host) {
		w.stop(160*ms, d1)
		w.run(second)
		d1.give(1, d3)
		if w.loses(second, 5*ms); d3.machine.Status(1).Stretch.Length != 2*d3.profile.Lease {
			w.fail("d3 reports %+v", d3.machine.Status(1).Stretch)
		}
	}},
	{"a host loss after a stall of the standby", couple, leasing.SpareStandby, func(w *world, d1, d2, _ *host) {
		d2.give(2, d1)
		w.run(second)
		w.stop(300*ms+w.upTo(second), d2)
		w.loses(2*second, 0)
		d1.powerOff()
		w.loses(2*second, 700*ms)
	}},
	{"a hiccup", three, "", func(w *world, d1, _, _ *host) {
		w.stop(120*ms, w.others(d1)...)
		w.loses(leasing.BriefStrain+3*second, 0)
		d1.powerOff()
		w.loses(2*second, 340*ms)
	}},
	{"a voter that does not stretch", three, "", func(w *world, d1, _, d3 *host) {
		d3.profile.Stretch = 0
		w.strain()
		d1.powerOff()
		w.loses(2*second, 340*ms)
	}},
	{"a voter that is gone", three, "", func(w *world, d1, _, d3 *host) {
		d3.powerOff()
		if w.loses(second, 0); d1.machine.Status(1).Stretch.Length != 0 {
			w.fail("the lease is stretched")
		}
	}},
	{"a transfer under strain", three, leasing.Inherit, func(w *world, d1, _, d3 *host) {
		w.strain()
		d1.give(1, d3)
		w.loses(second, 5*ms)
		w.stop(second, w.hosts...)
		w.loses(3*second, 0)
		w.expect(1, "d1", "d3")
	}},
	{"the last member under strain", three, "", func(w *world, d1, d2, d3 *host) {
		w.strain()
		d2.give(2, d1)
		d1.stand()
		for range 100 {
			if w.run(100 * ms); d1.last().members[d3.n] {
				w.reseat(d3, true)
			} else if d1.last().members[d2.n] {
				w.reseat(d2, true)
			}
		}
		if s := d1.machine.Status(1); !d1.Sole() || s.Until == 0 || s.Stretch.Length != 0 {
			w.fail("the only member: %t; its lease is %+v", d1.Sole(), s)
		}
	}},
}

// traps are schedules that chance finds too rarely. Each has two owners without its rule.
var traps = []story{
	{"a copy while the original is cut off", three, OwnFence, func(w *world, d1, _, _ *host) {
		w.strain()
		original := d1.open[1]
		d1.powerOff() // for the others, the copy takes its place
		d1.copied = true
		d1.start()
		for ; w.now < original; w.run(ms) {
			if h := w.owner(1); h != nil {
				w.fail("two owners of slot 1: the original and %s", h.id)
			}
		}
		if w.run(second); w.owner(1) == nil {
			w.fail("slot 1 is not served after the original's lease")
		}
	}},
	{"answers from before a reboot", three, OwnAnswers, func(w *world, d1, d2, d3 *host) {
		w.run(10 * second)
		old := map[string]Answer{"d2": d2.machine.director("d1").answer, "d3": d3.machine.director("d1").answer}
		d1.powerOff()
		d1.start()
		w.run(second)
		w.owner(1).give(1, d1)
		w.run(100 * ms)
		for _, id := range []string{"d2", "d3"} {
			d1.do(func() { d1.machine.HandleAnswer(id, old[id]) })
		}
		w.isolate(forever, d1)
		w.run(3 * second)
	}},
	{"an ask from before a restart", three, NeedEcho, func(w *world, d1, d2, d3 *host) {
		old := d1.machine.said
		d1.kill()
		d1.start()
		w.run(second)
		d2.give(2, d1)
		w.run(100 * ms)
		w.stop(750*ms, w.hosts...)
		w.run(1400 * ms)
		w.isolate(forever, d1)
		w.run(200 * ms)
		for _, h := range w.others(d1) {
			h.do(func() { h.machine.HandleAsk("d1", old) })
		}
		w.run(3 * second)
	}},
	{"a voter that restarts before its note names the owner", three, ObeyNote, func(w *world, d1, d2, d3 *host) {
		d1.powerOff()
		w.run(timing.MaxLease + second)
		w.disk = forever
		d1.start()
		w.run(3 * second)
		d2.give(1, d1)
		w.run(second)
		w.stop(750*ms, w.hosts...) // it asks for long leases from now on
		w.run(1400 * ms)
		w.cutOff(forever, d1, d2)
		w.run(3 * second)
		w.isolate(forever, d1)
		d3.kill()
		d3.start()
		w.run(3 * second)
	}},
	{"an owner that misses two changes of the voters", changing, SameVoters, func(w *world, d1, d2, d3 *host) {
		d1.deaf = forever
		d2.stand()
		for _, h := range w.hosts[3:] {
			w.run(3 * second)
			w.reseat(h, false)
		}
		w.run(100 * ms)
		old, rest := []*host{d1, d3}, []*host{d2, w.hosts[3], w.hosts[4]}
		w.sever(forever, old, rest)
		w.sever(forever, rest, old)
		w.run(3 * second)
	}},
	{"an owner that is removed while its address changes groups", three, settleRemoval, func(w *world, d1, d2, _ *host) {
		d2.stand()
		w.strain()
		w.isolate(forever, d1)
		w.regroup(0, 2)
		for range 40 {
			if w.run(100 * ms); d2.last().members[d1.n] {
				w.reseat(d1, true)
			}
		}
		if why := w.unrest(); why != "" {
			w.fail("%s", why)
		}
	}},
}

// TestSimulationOfStories also switches off the rule that each story needs.
func TestSimulationOfStories(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	for i, s := range slices.Concat(stories, pleas, strains, detours, traps) {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			caught := ""
			for seed := uint64(1); seed <= 20; seed++ {
				if bad := s.tell(seed, "", nil); bad != "" {
					var trace strings.Builder
					s.tell(seed, "", &trace)
					t.Fatalf("seed %d: %s\n%s", seed, bad, &trace)
				}
				if s.needs != "" && caught == "" {
					if bad := s.tell(seed, s.needs, nil); i < len(stories)+len(pleas)+len(strains)+len(detours) || strings.HasPrefix(bad, "two owners") {
						caught = bad
					}
				}
			}
			if caught != "" {
				t.Logf("without the rule %q: %s", s.needs, caught)
			} else if s.needs != "" {
				t.Errorf("it passes without the rule %q", s.needs)
			}
		})
	}
}

// TestSimulationSparesAMajority: an owner that keeps a majority serves without a gap, whatever befalls the other hosts.
func TestSimulationSparesAMajority(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	for _, in := range []scenario{three, five, witness} {
		s := story{in: in, run: func(w *world, _, _, _ *host) {
			frail := w.others(w.hosts[0])
			w.rng.Shuffle(len(frail), func(i, j int) { frail[i], frail[j] = frail[j], frail[i] })
			for range 8 {
				in.harm(w, oneOf(w, frail[:len(frail)/2]...), w.rng.IntN(harms), w.upTo(second))
				w.loses(w.upTo(400*ms), 0)
			}
			w.loses(2*second, 0)
			w.expect(1, "d1")
		}}
		for seed := uint64(1); seed <= 100; seed++ {
			if bad := s.tell(seed, "", nil); bad != "" {
				var trace strings.Builder
				s.tell(seed, "", &trace)
				t.Fatalf("%s, seed %d: %s\n%s", in.name, seed, bad, &trace)
			}
		}
	}
}

// TestSimulationNeedsEachRule switches off the rules without which random schedules have two owners. The stories have the others.
func TestSimulationNeedsEachRule(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	for rule, s := range map[leasing.Rule]scenario{
		OnePromise: three, KeepFormer: three, NewerAsk: three, FreshGrants: three,
		ShutFirst: three, NeedShut: three, PauseChanges: changing,
		awaitPromises: three, punctualFence: three, addressesWait: three, withholdGrant: couple,
	} {
		t.Run(string(rule), func(t *testing.T) {
			t.Parallel()
			s.without = rule
			for seed := uint64(1); seed <= 5000; seed++ {
				if bad := s.play(seed, nil).bad; strings.HasPrefix(bad, "two owners") {
					t.Logf("schedule %d: %s", seed, bad)
					return
				}
			}
			t.Error("no schedule has two owners without it")
		})
	}
}
