package lease

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A scenario is a kind of cluster and what may happen to it.
type scenario struct {
	name       string
	nodes      int    // hosts
	voters     int    // how many of them vote initially
	witness    bool   // the last one is a witness
	hold       bool   // Config.Hold
	membership bool   // voters come and go
	profile    string // "": lan
	profiles   bool   // the timings change at restarts
	spare      bool   // faults strike only the last host, which is not serving
	primary    bool   // directors are barred, and in the end all but one
	overload   bool   // more faults, which last longer, and among them those of an overload
	without    rule
}

var scenarios = []scenario{
	{name: "three", nodes: 3, voters: 3},
	{name: "five", nodes: 5, voters: 5},
	{name: "pair that holds", nodes: 2, voters: 2, hold: true},
	{name: "two and a witness", nodes: 3, voters: 3, witness: true},
	{name: "changing timings", nodes: 3, voters: 3, profiles: true},
	{name: "changing voters", nodes: 5, voters: 3, membership: true},
	{name: "five of seven", nodes: 7, voters: 5, membership: true},
	{name: "one that grows", nodes: 3, voters: 1, membership: true},
	{name: "changing voters that hold", nodes: 4, voters: 2, membership: true, hold: true},
	{name: "short leases", nodes: 3, voters: 3, profile: "rack"},
	{name: "following a primary", nodes: 3, voters: 3, primary: true},
	{name: "pair that holds for a primary", nodes: 2, voters: 2, hold: true, primary: true},
	{name: "three under overload", nodes: 3, voters: 3, overload: true},
	{name: "two under overload", nodes: 2, voters: 2, overload: true},
	{name: "changing timings under overload", nodes: 3, voters: 3, profiles: true, overload: true},
	{name: "changing voters under overload", nodes: 5, voters: 3, membership: true, overload: true},
	{name: "a primary under overload", nodes: 3, voters: 3, primary: true, overload: true},
}

// calm is how soon after the last fault a node must be serving.
const calm = 12 * time.Second

// afterOverload is the same with the longest faults and leases.
const afterOverload = 40 * time.Second

// start returns a calm world in which the first host serves.
func (s scenario) start(seed uint64, seeded fault, trace *strings.Builder) *world {
	w := &world{rng: rand.New(rand.NewPCG(seed, 1)), cut: map[[2]string]time.Duration{}, lost: map[[2]string]time.Duration{}, seeded: seeded, trace: trace}
	w.slow, w.noRaft, w.without, w.disk = map[string]delay{}, map[string]time.Duration{}, s.without, 20*ms
	profile, _ := timing.ByName(s.profile)
	var voters []Voter
	for i := range s.nodes {
		h := &host{w: w, id: fmt.Sprintf("d%d", i+1), profile: profile, hold: s.hold, witness: s.witness && i == s.nodes-1}
		h.rate, h.offset = 1+(w.rng.Float64()-0.5)/timing.Drift, time.Second+w.upTo(time.Hour)
		w.nodes = append(w.nodes, h)
		if i < s.voters {
			voters = append(voters, Voter{h.id, h.witness})
		}
	}
	for _, h := range w.nodes {
		h.log = []entry{{term: 1, voters: voters}}
		h.start()
	}
	w.nodes[0].do(func() { w.nodes[0].raft.stand(true) })
	w.run(500 * ms)
	return w
}

// play runs one schedule.
func (s scenario) play(seed uint64, seeded fault, trace *strings.Builder) *world {
	w := s.start(seed, seeded, trace)
	if s.overload {
		w.stuck, w.disk = w.rng.IntN(2) == 0, w.upTo(2*time.Second)
	}
	if s.voters == 1 {
		w.nodes[0].do(func() { w.nodes[0].raft.change(w.nodes[1].id) })
		w.run(w.now + w.upTo(SoleLease+time.Second))
	}
	if w.rng.IntN(4) == 0 && !s.spare {
		w.loss = w.rng.Float64() * 0.05
	}
	if w.rng.IntN(2) == 0 && !s.spare {
		w.late = w.rng.Float64() * 0.1
	}
	w.strike = func() { s.strike(w) }
	strikes, pause := 1+w.rng.IntN(6), 400*ms
	if s.membership {
		strikes, pause = 3*strikes, pause/4
	}
	if s.overload {
		strikes *= 2
	}
	for range strikes {
		w.run(w.now + w.upTo(pause))
		w.strike()
	}
	w.strike = nil
	if s.primary {
		w.run(w.now + 2*ms) // the last strike that was tempted
		w.promote(w.nodes[w.rng.IntN(len(w.nodes))])
	}
	w.run(w.now + 1200*ms)
	w.loss, w.late = 0, 0
	return w
}

// promote bars all hosts but primary, which may be nil.
func (w *world) promote(primary *host) {
	for _, h := range w.nodes {
		h.fitness.Barred = h != primary
	}
}

// revealedBy lists the kinds of faults that reveal a rare seeded fault most often.
var revealedBy = map[fault][]int{forgetPromises: {0, 4}, extendAlways: {2, 3, 4, 7}}

// strike injects one fault.
func (s scenario) strike(w *world) {
	h := w.nodes[w.rng.IntN(len(w.nodes))]
	if owner := w.owner(); owner != nil && w.rng.IntN(2) == 0 {
		h = owner
	}
	other := w.nodes[w.rng.IntN(len(w.nodes))]
	length := w.upTo(1200 * ms)
	if w.rng.IntN(3) == 0 {
		length = w.upTo(30 * ms)
	}
	if s.overload && w.rng.IntN(3) == 0 {
		s.burden(w, h)
		return
	}
	if s.overload && w.rng.IntN(4) == 0 {
		length *= 3
	}
	back := func() {
		if !h.up {
			h.start()
		}
	}
	if s.primary && w.rng.IntN(2) == 0 {
		w.log("%s is barred: %t", h.id, !h.fitness.Barred)
		h.fitness.Barred = !h.fitness.Barred
		return
	}
	kinds := 9
	if s.membership {
		kinds = 20
	}
	if s.spare {
		h, kinds = w.nodes[len(w.nodes)-1], 5
	}
	kind := w.rng.IntN(kinds)
	if revealing := revealedBy[w.seeded]; len(revealing) > 0 {
		kind = revealing[w.rng.IntN(len(revealing))]
	}
	if kind <= 1 && w.rng.IntN(2) == 0 {
		h.cleanUpLate(length)
	}
	switch kind {
	case 0: // the process is killed
		h.kill()
		if s.profiles {
			name := timing.Names[w.rng.IntN(len(timing.Names))]
			h.profile, _ = timing.ByName(name)
			if s.overload { // an older release, or a setting of its own
				h.profile.Stretch = []time.Duration{0, h.profile.Stretch, h.profile.Stretch, 2 * h.profile.Lease, 4 * time.Second}[w.rng.IntN(5)]
			}
			w.log("%s has the profile %s, and stretches to %v", h.id, name, h.profile.Stretch)
		}
		w.after(length, back)
	case 1: // the host loses power: the fence is gone with it
		h.kill()
		h.shut(0)
		w.after(length, func() {
			if !h.up {
				h.offset = time.Second - time.Duration(float64(w.now)*h.rate)
				h.start()
			}
		})
	case 2: // the process is stopped for a while
		w.log("%s is stopped for %v", h.id, length)
		h.stopped = w.now + length
	case 3: // the host is cut off
		w.log("%s is cut off for %v", h.id, length)
		for _, o := range w.nodes {
			w.cut[[2]string{h.id, o.id}], w.cut[[2]string{o.id, h.id}] = w.now+length, w.now+length
		}
	case 4: // one direction of one link
		w.log("%s does not reach %s for %v", h.id, other.id, length)
		w.cut[[2]string{h.id, other.id}] = w.now + length
	case 5:
		h.do(func() { h.raft.transfer(other.id) })
	case 6: // a director is not eligible for a while
		w.log("%s is not eligible for %v", h.id, length)
		h.feel([]Fitness{drained, dead, dead, heldBack}[w.rng.IntN(4)])
		w.after(length, func() { h.feel(Fitness{}) })
	case 7: // a node stands for election out of turn
		h.do(func() { h.raft.stand(w.rng.IntN(2) == 0) })
	case 8: // the connection that carries the lease requests to one voter is stuck
		w.log("the lease requests of %s to %s are lost for %v", h.id, other.id, length)
		w.lost[[2]string{h.id, other.id}] = w.now + length
	default:
		for _, leader := range w.nodes {
			leader.do(func() { leader.raft.change(other.id) })
		}
	}
}

// burden injects one fault of an overload.
func (s scenario) burden(w *world, h *host) {
	length := w.upTo(3 * time.Second)
	switch w.rng.IntN(5) {
	case 4:
		w.log("raft does not reach %s for %v", h.id, 2*length)
		w.noRaft[h.id] = w.now + 2*length
	case 0:
		w.slow[h.id] = delay{w.upTo(700 * ms), w.now + length}
		w.log("messages to %s take %v for %v", h.id, w.slow[h.id].by, length)
	case 1:
		w.log("%s hears nothing for %v", h.id, length)
		w.deafen(h, length)
	case 2:
		w.log("all but %s are stopped for %v", h.id, length/3)
		w.stop(length/3, w.others(h)...)
	case 3:
		w.log("all are stopped for %v", length/3)
		w.stop(length/3, w.nodes...)
	}
}

func (w *world) deafen(h *host, d time.Duration) {
	for _, o := range w.nodes {
		w.cut[[2]string{o.id, h.id}] = w.now + d
	}
}

func (w *world) stop(d time.Duration, hosts ...*host) {
	for _, h := range hosts {
		h.stopped = w.now + d
	}
}

func (w *world) others(h *host) []*host {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(o *host) bool { return o == h })
}

// TestSimulation runs schedules against all scenarios: two nodes never serve at once, and some node
// serves soon after the last fault. LEASE_SCHEDULES sets the number of schedules, and LEASE_SEED the first seed.
func TestSimulation(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	schedules, first := 10_000, uint64(1)
	if n, err := strconv.Atoi(os.Getenv("LEASE_SCHEDULES")); err == nil {
		schedules = n
	}
	if n, err := strconv.ParseUint(os.Getenv("LEASE_SEED"), 10, 64); err == nil {
		first = n
	}
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			var worst time.Duration
			for seed := first; seed < first+uint64((schedules+len(scenarios)-1)/len(scenarios)); seed++ {
				w := s.play(seed, "", nil)
				began, limit := w.now, calm
				if s.overload {
					limit = afterOverload
					w.run(w.now + 3*time.Second) // long leases overlap late
				}
				for len(w.bad) == 0 && w.owner() == nil && w.now < began+limit {
					w.run(w.now + 10*ms)
				}
				worst = max(worst, w.now-began)
				if len(w.bad) > 0 || w.owner() == nil {
					var trace strings.Builder
					s.play(seed, "", &trace).run(w.now)
					t.Fatalf("seed %d: two owners: %q; somebody serves: %t\n%s", seed, w.bad, w.owner() != nil, trace.String())
				}
			}
			t.Logf("somebody serves %v after the last fault at the latest", worst)
		})
	}
}

// TestSimulationMovesNothingWithoutNeed: as long as only a standby is faulty, the owner keeps serving.
func TestSimulationMovesNothingWithoutNeed(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	s := scenario{nodes: 3, voters: 3, spare: true}
	for seed := uint64(1); seed <= 2000; seed++ {
		w := s.play(seed, "", nil)
		if owner := w.owner(); len(w.bad) > 0 || len(w.owners) != 1 || owner == nil {
			var trace strings.Builder
			s.play(seed, "", &trace)
			t.Fatalf("seed %d: owners %q, two at once: %q\n%s", seed, w.owners, w.bad, trace.String())
		}
	}
}

// TestSimulationFollowsThePrimary: each switchover is as quick as the first, whatever other faults
// the primary has, and nobody serves without a primary.
func TestSimulationFollowsThePrimary(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	for seed := uint64(1); seed <= 50; seed++ {
		w := scenario{nodes: 3, voters: 3, spare: true}.play(seed, "", nil)
		w.run(w.now + time.Second)
		for round := range 12 {
			var primary *host
			if i := w.rng.IntN(4); i < len(w.nodes) {
				primary = w.nodes[i]
				primary.fitness.Class = w.rng.IntN(MaxClass + 1)
			}
			w.promote(primary)
			w.run(w.now + time.Second)
			if w.owner() != primary || len(w.bad) > 0 {
				t.Fatalf("seed %d, switchover %d: the owner is not the primary; owners %q; %q", seed, round, w.owners, w.bad)
			}
		}
	}
}

// TestSimulationFindsFaults: a simulation that finds nothing proves nothing.
func TestSimulationFindsFaults(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	for _, f := range []fault{countFromAnswer, forgetPromises, ignorePromise, lateFence, releaseEarly, receiveLong, extendAlways} {
		t.Run(string(f), func(t *testing.T) {
			t.Parallel()
			for seed := uint64(1); seed < 20_000; seed++ {
				for _, s := range scenarios[:3] {
					if len(s.play(seed, f, nil).bad) > 0 {
						t.Logf("found in %s, schedule %d", s.name, seed)
						return
					}
				}
			}
			t.Error("not found")
		})
	}
}
