package pair

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

const lan = 300 * ms

// A bench is one Machine on a host that has just booted. The test plays the peer and the gateway.
type bench struct {
	*Machine
	now     time.Duration
	says    *Beacon // what the peer sends before each tick; nil: nothing
	answers bool    // the gateway
	class   uint8
	backed  bool
	number  uint64
	asks    int
	sending time.Duration // what each beacon takes
}

func newBench(lease time.Duration, without rule) *bench {
	b := &bench{Machine: New(lease, false, 0, 0), answers: true}
	b.without = without
	return b
}

// run ticks for d, and returns the state at the end.
func (b *bench) run(d time.Duration) State {
	for end := b.now + d; b.now < end; {
		b.now += b.Interval()
		if b.says != nil {
			beacon := *b.says
			b.number++
			beacon.Number, beacon.Lease = b.number, max(beacon.Lease, b.own.Lease)
			b.Hear(b.now, beacon)
		}
		b.Tick(b.now, b.class, b.backed)
		b.Sent(b.now + b.sending)
		if b.Ask(b.now) {
			b.asks++
			if b.answers {
				b.Gateway(b.now)
			}
		}
	}
	return b.Own().State
}

// hears runs for d while the peer sends a beacon again and again.
func (b *bench) hears(beacon Beacon, d time.Duration) State {
	b.says = &beacon
	defer func() { b.says = nil }()
	return b.run(d)
}

// owns makes it the owner, next to a standby.
func (b *bench) owns() bool { return b.hears(standby, 2*lan) == Serving }

// isTold hears the peer's run 1 without serving, and then a Notice about a run, with an echo of that age.
func (b *bench) isTold(last Beacon, run uint64, age time.Duration) bool {
	last.run = 1
	waits := b.hears(last, 4*tick) != Serving
	b.Ended(b.now, Notice{Run: run, Echo: b.now - age})
	return waits
}

func (b *bench) extends() bool { return b.Until() > b.now+lan-lan/12 }

const tick = lan / 6

var (
	standby  = Beacon{HearsPeer: true}
	claimant = Beacon{State: Claiming, HearsPeer: true}
	owner    = Beacon{State: Serving, HearsPeer: true}
	unaware  = Beacon{State: Claiming, HearsGateway: true}
	deaf     = Beacon{State: Claiming}
)

// TestRules runs each scenario with all rules, and then expects it to fail without its own.
func TestRules(t *testing.T) {
	for _, s := range []struct {
		name  string
		rule  rule // 0: there is no switch
		holds func(*bench) bool
	}{
		{"1 a claim lasts 7 L/6", fullWait, func(b *bench) bool {
			return b.hears(standby, 7*tick) == Claiming && b.hears(standby, 2*tick) == Serving
		}},
		{"1 the wait begins after the claim is sent", countFromSend, func(b *bench) bool {
			b.sending = ms
			return b.hears(standby, 8*tick) == Claiming && b.Next() == b.now+ms && b.hears(standby, tick) == Serving
		}},
		{"1 without a table or a carrier it does not claim", 0, func(b *bench) bool {
			b.class = NotReady
			return b.run(10*lan) == Standby
		}},
		{"2 a stall restarts the wait", restartOnStall, func(b *bench) bool {
			b.hears(standby, lan)
			b.now += lan / 3
			return b.hears(standby, lan) == Claiming && b.owns()
		}},
		{"2 new contact restarts the wait", restartOnChange, func(b *bench) bool {
			return b.run(lan) == Claiming && b.hears(standby, lan) == Claiming && b.owns()
		}},
		{"3 an owner extends a majority lease", 0, func(b *bench) bool {
			b.Majority(0, lan)
			return b.run(5*lan) == Serving && b.Until() == b.now+lan-lan/timing.Drift-timing.FenceLateness
		}},
		{"3 a lapsed permit is gone", lapse, func(b *bench) bool {
			b.owns()
			b.now += lan
			return b.run(tick) == Claiming && b.Until() == 0
		}},
		{"4 an older beacon is ignored", ignoreOlder, func(b *bench) bool {
			b.hears(owner, lan)
			b.Hear(b.now, Beacon{Number: b.number - 1, HearsPeer: true})
			return b.PeerServes(b.now)
		}},
		{"5 it yields to a claimant that does not hear it", hearerYields, func(b *bench) bool {
			b.first = true
			return b.run(lan) == Claiming && b.hears(unaware, tick) == Standby && b.owns() && b.hears(unaware, lan) == Standby
		}},
		{"5 silence does not withdraw a claim", claimStands, func(b *bench) bool {
			return b.owns() && b.hears(unaware, tick) == Serving && b.run(lan) != Serving && b.run(2*lan) == Serving
		}},
		{"6 a deaf standby does not end the service", deafPeer, func(b *bench) bool {
			return b.owns() && b.hears(deaf, 10*lan) == Serving && b.extends() && b.PeerIsDeaf()
		}},
		{"6 a standby without a gateway yields to a deaf peer", 0, func(b *bench) bool {
			b.answers = false
			return b.hears(deaf, 10*lan) == Standby
		}},
		{"7 a standby that is cut off waits 7 L", waitInDoubt, func(b *bench) bool {
			b.hears(owner, lan)
			b.answers = false
			return b.run(7*lan) == Claiming && b.run(lan) == Serving
		}},
		{"7 it replaces a deaf owner after 7 L", waitInDoubt, func(b *bench) bool {
			return b.hears(Beacon{State: Serving}, 7*lan) == Claiming && b.hears(Beacon{State: Serving}, lan) == Serving
		}},
		{"8 serving beats claiming", 0, func(b *bench) bool {
			return b.run(lan) == Claiming && b.hears(Beacon{State: Serving, HearsPeer: true, Class: 9}, tick) == Standby
		}},
		{"8 the owner that was not cut off stays", preferConnected, func(b *bench) bool {
			return b.owns() && b.hears(Beacon{State: Serving, HearsPeer: true, WasCutOff: true}, tick) == Serving && b.extends()
		}},
		{"8 the fitter claimant stays", 0, func(b *bench) bool {
			return b.run(lan) == Claiming && b.hears(Beacon{State: Claiming, HearsPeer: true, Class: 1}, tick) == Claiming
		}},
		{"8 the higher id yields", preferLowerID, func(b *bench) bool {
			return b.run(lan) == Claiming && b.hears(claimant, tick) == Standby
		}},
		{"8 a beaten owner shuts its fence at once", shutAtOnce, func(b *bench) bool {
			return b.owns() && b.hears(owner, tick) == Standby && b.Until() == 0 && !b.MayGrant(b.now+tick)
		}},
		{"8 an owner waits for the loser's claim to end", awaitLoser, func(b *bench) bool {
			return b.owns() && b.hears(claimant, 2*tick) == Serving && !b.extends() && b.hears(standby, tick) == Serving && b.extends()
		}},
		{"8 so does a claimant", awaitLoser, func(b *bench) bool {
			b.first = true
			return b.run(lan) == Claiming && b.hears(claimant, 3*lan) == Claiming && b.hears(standby, tick) == Serving
		}},
		{"9 an unfit owner yields unless it has a majority lease", yieldToFitter, func(b *bench) bool {
			b.owns()
			b.class, b.backed = 1, true
			stays := b.hears(standby, 2*lan) == Serving
			b.backed = false
			return stays && b.hears(standby, lan) == Standby
		}},
		{"9 but not to a peer that is excluded", 0, func(b *bench) bool {
			b.owns()
			b.class = 1
			b.Exclude(true)
			return b.hears(standby, 2*lan) == Serving
		}},
		{"10 no grant while the permit runs", withholdGrant, func(b *bench) bool {
			return b.MayGrant(0) && b.owns() && !b.MayGrant(b.Until()) && b.MayGrant(b.Until()+timing.FenceLateness)
		}},
		{"10 nor while the fence may have a released one", awaitFence, func(b *bench) bool {
			b.owns()
			end, first := b.Until(), b.Release(b.now)
			waits := !b.MayGrant(end) && b.MayGrant(end+timing.FenceLateness)
			b.hears(standby, 4*lan)
			b.Release(b.now)
			b.Shut(first)
			return waits && !b.MayGrant(b.now)
		}},
		{"10 a grant ends the claim", grantEndsClaim, func(b *bench) bool {
			b.hears(standby, lan)
			b.Granted(b.now)
			return b.hears(standby, 2*tick) == Standby && b.hears(standby, lan) == Claiming
		}},
		{"12 it announces once when the peer is heard again", 0, func(b *bench) bool {
			return b.run(2*lan) == Serving && !b.Announce() && b.owns() && b.Announce() && b.owns() && !b.Announce()
		}},
		{"12 it announces when the peer stops serving", 0, func(b *bench) bool {
			return b.owns() && b.hears(Beacon{State: Serving}, lan) == Serving && !b.Announce() && b.owns() && b.Announce()
		}},
		{"an answer to an earlier request does not count", freshAnswer, func(b *bench) bool {
			b.answers = false
			b.run(tick)
			b.hears(owner, lan)
			b.Gateway(b.now + ms)
			b.run(lan)
			return !b.Own().HearsGateway
		}},
		{"a release leaves the peer L", 0, func(b *bench) bool {
			b.owns()
			b.Shut(b.Release(b.now))
			return b.Until() == 0 && b.MayGrant(b.now) && b.hears(standby, lan-tick) == Standby && b.hears(standby, tick) == Claiming
		}},
		{"13 a long promise does not add to the wait without a gateway", awaitPromise, func(b *bench) bool {
			b.answers = false
			b.Promised(8 * lan)
			return b.run(8*lan+lan/2) == Claiming && b.run(2*tick) == Serving
		}},
		{"1 it ticks when a rule falls due", 0, func(b *bench) bool {
			b.hears(owner, lan)
			last := b.now + 7*ms
			b.Hear(last, Beacon{Number: b.number + 1, State: Serving, HearsPeer: true, Lease: lan})
			for range 20 {
				if b.now = b.Next() - tick; b.run(tick) == Serving {
					break
				}
			}
			return b.now == last+lan/2+7*lan/6
		}},
		{"4 a beacon counts however long it has waited for the tick", heedDelayed, func(b *bench) bool {
			b.Hear(b.Date(lan, ms), Beacon{Number: 1, State: Serving})
			return b.PeerServes(lan)
		}},
		{"15 it succeeds an owner that has ended, in spite of its promise", 0, func(b *bench) bool {
			b.Promised(forever)
			return b.isTold(owner, 1, 0) && b.PeerEnded() && b.run(tick) == Serving
		}},
		{"15 but not without a table", 0, func(b *bench) bool {
			b.class = NotReady
			return b.isTold(owner, 1, 0) && b.run(tick) == Standby
		}},
		{"15 nor for another run", sameRun, func(b *bench) bool { return b.isTold(owner, 2, 0) && b.run(tick) != Serving }},
		{"15 nor for a run that did not serve", ownerEnded, func(b *bench) bool { return b.isTold(standby, 1, 0) && b.run(tick) != Serving }},
		{"15 nor with an old echo", freshEcho, func(b *bench) bool { return b.isTold(owner, 1, lan/2) && b.run(tick) != Serving }},
		{"15 nor with the echo of another clock", 0, func(b *bench) bool { return b.isTold(owner, 1, -ms) && b.run(tick) != Serving }},
		{"15 nor after a grant", grantEndsNotice, func(b *bench) bool {
			b.isTold(owner, 1, 0)
			b.Granted(b.now)
			return b.run(tick) != Serving
		}},
		{"15 nor after a beacon of the next run", beaconEndsNotice, func(b *bench) bool {
			return b.isTold(owner, 1, 0) && b.hears(Beacon{HearsPeer: true, run: 2}, tick) != Serving && !b.PeerEnded()
		}},
		{"15 a late beacon of the ended run is ignored", ignoreEnded, func(b *bench) bool {
			return b.isTold(owner, 1, 0) && b.hears(Beacon{State: Serving, HearsPeer: true, run: 1}, tick) == Serving
		}},
		{"15 but a run that comes back is heard", 0, func(b *bench) bool {
			return b.isTold(owner, 1, 0) && b.hears(Beacon{State: Serving, HearsPeer: true, run: 1}, lan/2) == Standby
		}},
		{"after a boot it has heard nothing", 0, func(b *bench) bool {
			return b.Tick(ms, 0, false) == Beacon{Number: 1, State: Claiming, Lease: lan} && b.Ask(ms)
		}},
		{"the peer's longer lease sets the wait", 0, func(b *bench) bool {
			slow := Beacon{HearsPeer: true, Lease: 6 * lan}
			return b.hears(slow, 7*lan) == Claiming && b.hears(slow, 2*tick) == Serving && b.Until() < b.now+lan
		}},
		{"a longer lease is forgotten after it is replaced", 0, func(b *bench) bool {
			b.Recall(2 * lan)
			b.run(10 * lan)
			kept := b.Longest() == 2*lan
			b.hears(standby, 5*lan)
			return kept && b.Longest() == lan
		}},
		{"but not before the peer has heard of that", awaitHearing, func(b *bench) bool {
			b.Recall(2 * lan)
			b.hears(unaware, 10*lan)
			return b.Longest() == 2*lan
		}},
		{"the peer's shorter lease sets the permit", 0, func(b *bench) bool {
			b.RecallPeer(lan / 3)
			return b.run(2*lan) == Serving && b.Until() < b.now+lan/3 && b.Interval() == lan/18
		}},
	} {
		t.Run(s.name, func(t *testing.T) {
			if b := newBench(lan, 0); !s.holds(b) {
				t.Errorf("it does not hold: at %v the beacon is %+v, and the permit ends at %v", b.now, b.Own(), b.Until())
			}
			if s.rule != 0 && s.holds(newBench(lan, s.rule)) {
				t.Error("it also holds without the rule")
			}
		})
	}
}

func TestGatewayIsAskedRarely(t *testing.T) {
	const lease = 30 * ms
	for name, contact := range map[string]time.Duration{"alone": 0, "with contact that comes and goes": lease} {
		t.Run(name, func(t *testing.T) {
			b := newBench(lease, 0)
			for b.now < 10*time.Second {
				b.hears(owner, contact)
				if b.run(lease); !b.Own().HearsGateway {
					t.Fatalf("at %v no answer counts", b.now)
				}
			}
			if b.asks < 30 || b.asks > 41 {
				t.Errorf("%d requests in 10 s, want about 40", b.asks)
			}
		})
	}
}
