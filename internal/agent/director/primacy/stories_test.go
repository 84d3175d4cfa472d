package primacy

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

var seeds = flag.Int("seeds", 8, "the number of mixtures of stories")

var formations = []string{"a b", "a b w", "a b c"}

// A story begins while a serves, and b is a replica.
type story func(w *world, a, b *host)

// stories hold in each formation. The world fails whenever a stale primary serves.
var stories = map[string]story{
	"a stale primary boots": func(w *world, a, b *host) {
		w.failOver(a, b)
		w.start(a)
		w.run(second)
		w.expect(a, Deposed)
		w.shake(b)
	},
	"it boots while the true one's agent is away": func(w *world, a, b *host) {
		w.failOver(a, b)
		w.stop(b)
		w.start(a)
		w.run(2 * minute)
		w.start(b)
		w.await(b, promptly)
	},
	"all hosts boot, and the stale one first": func(w *world, a, b *host) {
		w.failOver(a, b)
		for _, h := range w.hosts {
			w.stop(h)
		}
		for _, h := range slices.Concat([]*host{a}, w.hosts[2:], []*host{b}) {
			w.start(h)
			w.run(40 * second)
		}
		w.await(b, promptly)
	},
	"its agent and its database restart while the true one is away": func(w *world, a, b *host) {
		w.failOver(a, b)
		w.start(a)
		w.run(second)
		w.stop(b)
		w.stop(a)
		w.demote(a)
		w.start(a)
		w.run(2 * minute)
		w.revive(a)
		w.run(2 * minute)
	},
	"its database restarts beside the true one": func(w *world, a, b *host) {
		w.failOver(a, b)
		w.start(a)
		for _, down := range []time.Duration{2 * second, 20 * second} {
			w.run(second)
			w.demote(a)
			w.run(down)
			w.revive(a)
			w.shake(b)
			w.expect(a, Deposed)
		}
	},
	"it returns from a partition": func(w *world, a, b *host) {
		a.cut, a.unplugged, a.stale = true, true, true
		w.run(5 * second)
		w.promote(b)
		w.await(b, promptly)
		w.demote(a) // which is no switchover
		w.run(minute)
		w.stop(b)
		a.cut, a.unplugged = false, false
		w.revive(a)
		w.run(minute)
		w.start(b)
		w.await(b, promptly)
	},
	"only its database had crashed": func(w *world, a, b *host) {
		w.demote(a)
		w.run(5 * second)
		w.promote(b)
		w.run(20 * second)
		w.revive(a)
		w.run(2 * second)
		w.shake(b)
		w.run(minute)
		w.expect(a, Deposed)
	},
	"its database stopped before its host": func(w *world, a, b *host) {
		w.demote(a)
		w.run(second)
		w.failOver(a, b)
		w.demote(b)
		w.revive(a)
		w.start(a)
		w.run(minute)
		w.expect(a, Deposed)
	},
	"its disk could not be written": func(w *world, a, b *host) {
		w.run(10 * second)
		b.readOnly = true
		w.switchOver(a, b, 10*second, promptly)
		w.failOver(b, a)
		w.start(b)
		if len(w.hosts) == 2 { // only its peer knows
			w.run(second)
		}
		w.shake(a)
	},
	"its file is missing or damaged": func(w *world, a, b *host) {
		w.failOver(a, b)
		for _, disk := range []*Record{{}, nil} {
			w.stop(a)
			a.disk = disk
			w.start(a)
			w.run(second)
			w.shake(b)
		}
	},
	"its file is damaged, and the true one is away": func(w *world, a, b *host) {
		w.failOver(a, b)
		w.stop(b)
		a.disk = nil
		w.start(a)
		w.run(minute)
	},
	"the group is renamed while it is down": func(w *world, a, b *host) {
		w.failOver(a, b)
		for _, groups := range [][]string{{"db", "new"}, {"new"}} {
			for _, h := range w.hosts {
				h.groups = groups
			}
			w.run(second)
		}
		w.start(a)
		w.shake(b)
		w.expect(a, Deposed)
	},
	"the true one dies, and the operator decides": func(w *world, a, b *host) {
		w.failOver(a, b)
		w.start(a)
		w.run(second)
		w.stop(b)
		b.stale = true
		w.run(3 * minute)
		w.expect(a, Deposed)

		w.promote(a)
		if !a.machine.Trust(Trust{Group: "db"}, w.now) {
			w.fail("no bar was lifted")
		}
		w.await(a, promptly)
		w.start(b)
		w.shake(a)
	},
	"a forced transfer that does not happen leaves the bar": func(w *world, a, b *host) {
		w.failOver(a, b)
		w.start(a)
		w.run(second)
		if w.anycast { // which needs no transfer
			return
		}
		a.machine.Trust(Trust{Group: "db"}, w.now)
		a.machine.Trust(Trust{Group: "db", Ends: true}, w.now)
		w.shake(b)
		a.machine.Trust(Trust{Group: "db"}, w.now)
		w.run(trustTime + second)
		w.shake(b)
	},
	"a sole primary restarts": func(w *world, a, _ *host) {
		w.shake(a)
		w.stop(a)
		w.demote(a)
		w.run(2 * minute)
		w.start(a)
		w.run(minute)
		w.promote(a)
		w.await(a, promptly)
	},
	"a sole primary restarts while its replica is down": func(w *world, a, b *host) {
		w.stop(b)
		w.run(2 * second)
		w.shake(a)
	},
	"all hosts boot without a failover": func(w *world, a, _ *host) {
		for _, h := range w.hosts {
			w.stop(h)
			w.start(h)
		}
		w.await(a, promptly)
	},
	"planned switchovers": func(w *world, a, b *host) {
		for _, overlap := range []time.Duration{30 * second, 0} {
			for _, pause := range []time.Duration{3 * minute, 0, 0, 10 * second} {
				w.switchOver(a, b, overlap, promptly)
				w.run(pause)
				a, b = b, a
			}
		}
	},
	"the former primary's host boots in a switchover": func(w *world, a, b *host) {
		w.promote(b)
		w.run(5 * second)
		w.stop(a)
		w.await(b, promptly)
		w.demote(a)
		w.run(minute)
		w.start(a)
		w.run(2 * minute)
		w.switchOver(b, a, 30*second, patience+promptly)
		w.switchOver(a, b, 30*second, promptly)
	},
	"a switchover to a director of 0.8.0, and back": func(w *world, a, b *host) {
		b.old = true
		w.switchOver(a, b, 0, promptly)
		w.run(3 * minute)
		w.switchOver(b, a, second, patience+promptly)
	},
	"a slow switchover": func(w *world, a, b *host) {
		w.switchOver(a, b, 3*minute, patience+promptly)
	},
	"a failover to a former primary that is a replica": func(w *world, a, b *host) {
		w.failOver(a, b)
		w.start(a)
		w.run(10 * second)
		w.demote(a)
		w.run(10 * second)
		w.stop(a)
		w.start(a)
		w.run(second)
		w.stop(b)
		w.promote(a)
		w.await(a, patience+promptly)
	},
	"a replica is promoted without a majority": func(w *world, a, b *host) {
		for _, h := range w.hosts {
			w.stop(h)
		}
		a.stale = true
		w.promote(b)
		for _, h := range slices.Concat([]*host{b, a}, w.hosts[2:]) {
			w.start(h)
			w.run(10 * second)
		}
		w.await(b, promptly)
		w.shake(b)
	},
}

// everywhere tells a story in each formation, and for an anycast group.
func everywhere(t *testing.T, name string, tell story) {
	for _, formation := range formations {
		t.Run(name+"/"+formation, func(t *testing.T) {
			w := newWorld(t, formation)
			tell(w, w.hosts[0], w.hosts[1])
		})
	}
	t.Run(name+"/anycast", func(t *testing.T) {
		w := newWorld(t, "a b w")
		w.anycast = true
		tell(w, w.hosts[0], w.hosts[1])
	})
}

func TestStories(t *testing.T) {
	for name, tell := range stories {
		everywhere(t, name, tell)
	}
}

// The stale database starts later than its agent, and at the worst moment.
func TestLateDatabase(t *testing.T) {
	for _, late := range []time.Duration{second, minute, 2 * minute} {
		for _, trouble := range troubles {
			everywhere(t, fmt.Sprint(late, " ", trouble.name), func(w *world, a, b *host) {
				w.failOver(a, b)
				w.demote(a)
				w.start(a)
				w.run(late)
				trouble.befall(w, b, func() { w.revive(a) })
				w.await(b, promptly)
				w.shake(b)

				w.run(switchoverTime)
				w.demote(b)
				w.run(2 * patience)
				w.expect(a, Deposed)
			})
		}
	}
}

// Both halves of a pair serve without contact. Afterwards, the lease may stay with either.
func TestPairHeals(t *testing.T) {
	w := newWorld(t, "a b")
	a, b := w.hosts[0], w.hosts[1]
	w.anycast = true // the world's way to let both serve
	a.cut = true
	w.run(5 * second)
	w.promote(b)
	w.await(b, promptly)

	a.cut = false
	w.run(second)
	a.stale = true
	w.anycast = false
	w.shake(b)
}

func TestDatabasesAreApart(t *testing.T) {
	m := NewMachine("a", &Record{})
	v := View{Members: []Member{{ID: "a", Voter: true}}, Databases: []Database{
		{Groups: []string{"one"}, Check: Passes, Serves: true}, {Groups: []string{"two"}, Check: Passes, Serves: true},
	}}
	m.Step(second, 1, v)
	m.Hear(Word{"one": {Lineage: Lineage{"b": 2}}})

	if got := m.Step(2*second, 3, v); got["one"].Doubt != Deposed || got["two"].Doubt != None {
		t.Errorf("got %+v, want only the first to be deposed", got)
	}
}

// TestMixtures draws what an operator and fate may do. The true primary must serve after each, without a command.
func TestMixtures(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(uint64(seed), 0))
			w := newWorld(t, append(formations, "a b c d w")[seed%(len(formations)+1)])
			primary := w.hosts[0]
			for range 25 {
				primary = w.mix(r, primary)
				w.await(primary, promptly)
			}
		})
	}
}

// mix does one thing, and returns the true primary.
func (w *world) mix(r *rand.Rand, primary *host) *host {
	upTo := func(limit time.Duration) time.Duration { return time.Duration(r.Int64N(int64(limit))) }
	others := slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return h == primary || h.witness })
	other := others[r.IntN(len(others))]
	trouble := troubles[r.IntN(len(troubles))].befall

	switch draw := r.IntN(6); {
	case draw == 0:
		trouble(w, primary, func() {})
	case draw == 1:
		h := w.hosts[r.IntN(len(w.hosts))]
		w.stop(h)
		w.run(upTo(10 * second))
		w.start(h)
		w.run(second)
	case other.passes && draw < 4:
		w.demote(other)
		w.run(upTo(20 * second))
		w.revive(other)
		w.run(switchoverTime + promptly) // of two that are contested, only an operator can choose
	case other.passes:
		w.demote(other)
		w.run(settleTime + second)
	case draw < 4:
		w.switchOver(primary, other, upTo(30*second)*time.Duration(r.IntN(2)), patience+promptly)
		w.run(rejoinTime + second)
		return other
	default:
		w.failOver(primary, other)
		w.demote(primary)
		w.start(primary)
		w.run(upTo(2 * minute))
		trouble(w, other, func() { w.revive(primary) })
		w.run(switchoverTime + promptly)
		return other
	}
	return primary
}
