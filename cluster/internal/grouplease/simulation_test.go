package grouplease

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/leasing"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A scenario is a kind of cluster, and what may happen to it.
type scenario struct {
	name          string
	hosts, voters int
	witness       bool // the last host is one
	pair          bool // the rules of a pair apply
	seats         bool // members and voters come and go
	profiles      bool // the timings change at restarts
	without       leasing.Rule
}

var (
	three    = scenario{name: "three", hosts: 3, voters: 3}
	five     = scenario{name: "five", hosts: 5, voters: 5}
	couple   = scenario{name: "pair", hosts: 2, voters: 2, pair: true}
	witness  = scenario{name: "two and a witness", hosts: 3, voters: 3, witness: true}
	changing = scenario{name: "changing voters", hosts: 5, voters: 3, seats: true}

	scenarios = []scenario{
		three, five, couple, witness, changing,
		{name: "two", hosts: 2, voters: 2},
		{name: "four", hosts: 4, voters: 4},
		{name: "changing timings", hosts: 3, voters: 3, profiles: true},
		{name: "one that grows", hosts: 3, voters: 1, seats: true},
		{name: "changing voters and timings", hosts: 4, voters: 4, seats: true, profiles: true},
	}
)

// start returns a world that has just started. Slot 1 prefers the hosts in their order, and slot 2 prefers d2.
func (s scenario) start(seed uint64, trace *strings.Builder) *world {
	w := &world{rng: rand.New(rand.NewPCG(seed, 1)), without: s.without, trace: trace, slack: 5 * ms, disk: 10 * ms}
	profile, _ := timing.ByName("lan")
	first := entry{term: 1, table: table{slots: [addresses]slot.ID{1, 2, 1}}}
	for n := range s.hosts {
		h := &host{w: w, n: n, id: fmt.Sprintf("d%d", n+1), profile: profile, witness: s.witness && n == s.hosts-1}
		h.rate, h.offset = 1+(w.rng.Float64()-0.5)/timing.Drift, second+w.upTo(oneOf(w, second, time.Hour))
		if h.rank[1] = maxHosts - n; n == 1 {
			h.rank[2] = 1
		}
		if w.hosts, first.members[n] = append(w.hosts, h), n < s.voters || s.voters > 1; n < s.voters {
			first.voters = append(first.voters, lease.Voter{ID: h.id, Witness: h.witness})
		}
	}
	if s.pair {
		a, b := w.hosts[0], w.hosts[1]
		a.pair = &half{host: a}
		b.pair = &half{host: b, peer: a.pair}
		a.pair.peer = b.pair
	}
	for _, h := range w.hosts {
		h.term, h.log, h.commit = 1, []entry{first}, 1
		h.start()
	}
	w.beat()
	return w
}

// play runs one schedule. Afterwards, world.bad says what was wrong.
func (s scenario) play(seed uint64, trace *strings.Builder) *world {
	w := s.start(seed, trace)
	w.run(w.upTo(500 * ms))
	w.loss, w.late, w.stuck = oneOf(w, 0, 0, 0.02, 0.2), oneOf(w, 0, 0.03, 0.2), oneOf(w, false, true)
	w.slack, w.disk = oneOf(w, 5*ms, 50*ms, 400*ms), oneOf(w, 10*ms, 2*second)
	w.log("loss %v, late %v, stuck %t, slack %v, disk %v", w.loss, w.late, w.stuck, w.slack, w.disk)
	frail := oneOf(w, w.hosts...) // of a pair
	w.strike = func() { s.strike(w, frail) }
	strikes, pause := 1+w.rng.IntN(12), oneOf(w, 100*ms, 400*ms)
	if s.seats {
		strikes *= 2
	}
	for range strikes {
		w.run(w.upTo(pause))
		w.strike()
	}
	w.strike = nil
	w.run(second)
	w.loss, w.late = 0, 0
	w.log("calm")
	for end, since := w.now+40*second, w.now; w.bad == "" && w.now < since+500*ms; w.run(20 * ms) {
		if why := w.unrest(); why != "" && w.now > end {
			w.fail("%s", why)
		} else if why != "" {
			since = w.now
		}
	}
	return w
}

// unrest returns what is not yet as it should be in a calm cluster, or "".
func (w *world) unrest() string {
	newest := w.hosts[0]
	for _, h := range w.hosts {
		if h.commit > newest.commit {
			newest = h
		}
	}
	for a, id := range newest.log[newest.commit-1].table.slots {
		h := w.owner(id)
		if id != slot.Default && (h == nil || !h.up || h.table.fenced(a) != id || h.machine.Status(id).Phase != lease.Held) {
			return fmt.Sprintf("nobody has a lease for address %d", a)
		}
	}
	return ""
}

// strike injects one fault, which ends by itself.
func (s scenario) strike(w *world, frail *host) {
	h, other, id := oneOf(w, w.hosts...), oneOf(w, w.hosts...), slot.ID(1+w.rng.IntN(slots-1))
	if owner := w.owner(id); owner != nil && w.rng.IntN(2) == 0 {
		h = owner
	}
	d, kinds := w.upTo(oneOf(w, 30*ms, 400*ms, 1200*ms, 3*second)), 16
	if len(w.hosts) > 2 && w.rng.IntN(12) == 0 { // the other faults then meet detours
		w.part(w.upTo(4*second), h, other)
	}
	if s.seats {
		kinds = 32
	}
	switch kind := w.rng.IntN(kinds); kind {
	case 9:
		w.stop(d/3, oneOf(w, w.hosts, w.others(h))...)
	case 10, 11:
		h.give(id, other)
	case 12:
		h.setFitness(id, oneOf(w, drained, dead, dead, heldBack, lease.Fitness{Class: lease.WitnessClass}, lease.Fitness{Barred: true}))
		w.after(d, func() { h.setFitness(id, lease.Fitness{}) })
	case 13:
		w.log("%s applies nothing for %v", h.id, d)
		h.lags = w.now + d
		fallthrough
	case 14:
		w.regroup(w.rng.IntN(addresses), slot.ID(w.rng.IntN(slots)))
	case 15, 16:
		if h.stand(); s.pair {
			w.log("%s sends no beacons for %v", frail.id, d)
			frail.pair.mute = w.now + d
			w.sever(d, oneOf(w, w.hosts, nil), w.hosts)
		}
	case 17, 18:
		w.log("%s gets no entries for %v", h.id, d)
		h.deaf = w.now + d
	default:
		if kind < harms {
			s.harm(w, h, kind, d)
		} else {
			w.reseat(oneOf(w, h, other, other), w.rng.IntN(3) == 0)
		}
	}
}

const harms = 9

// harm injects a fault of one host for d. kind is less than harms.
func (s scenario) harm(w *world, h *host, kind int, d time.Duration) {
	some := oneOf(w, w.hosts, []*host{oneOf(w, w.hosts...)})
	switch kind {
	case 0, 1, 2, 3:
		if !h.up {
			return
		}
		if kind == 0 {
			h.powerOff()
		} else if kind == 1 {
			h.quit(min(d, w.upTo(100*ms)))
		} else {
			h.kill()
		}
		if w.rng.IntN(2) == 0 {
			h.cleanUpLate(d)
		}
		var back func()
		run := h.run
		back = func() {
			if h.up && h.run == run { // it has not quit yet
				w.after(10*ms, back)
			} else if !h.up && s.profiles {
				h.profile, _ = timing.ByName(oneOf(w, "fast", "lan", "lan", "wan"))
				h.profile.Stretch = oneOf(w, 0, h.profile.Stretch, h.profile.Stretch, 4*second)
			}
			h.start()
		}
		w.after(d, back)
	case 4:
		w.stop(d, h)
	case 6:
		w.isolate(d, h)
	case 7:
		w.sever(d, some, []*host{h})
	case 8:
		w.sever(d, []*host{h}, some)
	case 5:
		h.queue = w.upTo(700 * ms)
		w.log("messages to %s take %v for %v", h.id, h.queue, d)
		w.after(d, func() { h.queue = 0 })
	}
}

func (w *world) stop(d time.Duration, hosts ...*host) {
	for _, h := range hosts {
		w.log("%s is stopped for %v", h.id, d)
		h.stopped = w.now + d
	}
}

// sever loses all messages from some hosts to others.
func (w *world) sever(d time.Duration, from, to []*host) {
	for _, a := range from {
		for _, b := range to {
			if w.cut[a.n][b.n] = w.now + d; a != b {
				w.log("%s does not reach %s for %v", a.id, b.id, d)
			}
		}
	}
}

func (w *world) isolate(d time.Duration, h *host) {
	w.sever(d, []*host{h}, w.hosts)
	w.sever(d, w.hosts, []*host{h})
}

func (w *world) others(h *host) (others []*host) {
	return append(append(others, w.hosts[:h.n]...), w.hosts[h.n+1:]...)
}

func number(name string, standard uint64) uint64 {
	if n, err := strconv.ParseUint(os.Getenv(name), 10, 64); err == nil {
		return n
	}
	return standard
}

// TestSimulation runs schedules against all scenarios: no group and no address ever has two owners, and each has one after
// the last fault. GROUP_SCHEDULES sets the number of schedules, and GROUP_SEED the first seed.
func TestSimulation(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	n, first := uint64(len(scenarios)), number("GROUP_SEED", 1)
	each := (number("GROUP_SCHEDULES", 2000) + n - 1) / n
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			owners := 0
			for seed := first; seed < first+each; seed++ {
				w := s.play(seed, nil)
				if owners += len(w.owners[1]) + len(w.owners[2]); w.bad != "" {
					var trace strings.Builder
					s.play(seed, &trace)
					t.Fatalf("GROUP_SEED=%d: %s\n%s", seed, w.bad, &trace)
				}
			}
			t.Logf("%d schedules with %d owners", each, owners)
		})
	}
}
