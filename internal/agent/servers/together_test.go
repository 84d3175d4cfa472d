package servers

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var moreSeeds = flag.Int("seeds", 1, "multiplies the number of simulations")

// eachSeed runs a simulation for each seed.
func eachSeed(t *testing.T, seeds int, simulate func(t *testing.T, draw *rand.Rand)) {
	t.Helper()
	for seed := range seeds * *moreSeeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { simulate(t, rand.New(rand.NewPCG(uint64(seed), 0))) })
		})
	}
}

func pick[T any](draw *rand.Rand, values ...T) T { return values[draw.IntN(len(values))] }

func between(draw *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(draw.Int64N(int64(most-least)))
}

// timings are those of a drawn check.
type timings struct {
	interval, timeout time.Duration
	rise, fall        int
}

var defaultTimings = timings{2 * time.Second, time.Second, 2, 3}

func drawTimings(draw *rand.Rand) timings {
	if draw.IntN(3) == 0 {
		return defaultTimings
	}
	return timings{
		interval: pick(draw, 500*time.Millisecond, time.Second, 2*time.Second, 3*time.Second, 6*time.Second),
		timeout:  pick(draw, 300*time.Millisecond, time.Second, 3*time.Second),
		rise:     1 + draw.IntN(4),
		fall:     1 + draw.IntN(4),
	}
}

func (c timings) String() string {
	return fmt.Sprintf("interval: %s, timeout: %s, rise: %d, fall: %d", c.interval, c.timeout, c.rise, c.fall)
}

// settled is enough time for any fall or rise.
func (c timings) settled() time.Duration {
	return time.Duration(c.rise+c.fall+2) * (c.interval + c.timeout)
}

func drawFarm(draw *rand.Rand) *farm {
	return &farm{silent: draw.IntN(2) == 0, latency: pick(draw, time.Millisecond, 20*time.Millisecond, 200*time.Millisecond)}
}

func TestCommonFailuresTakeNoServerOut(t *testing.T) {
	eachSeed(t, 150, func(t *testing.T, draw *rand.Rand) {
		f, check, size := drawFarm(draw), drawTimings(draw), pick(draw, 2, 3, 3, 5, 24)
		service := pick(draw, "", "health: {when_down: remove}", "health: {when_down: drain, remove_after: 1s}", "health: {slow_start: 30s}")
		failing := upTo(size)
		var more []string
		switch draw.IntN(5) {
		case 0: // a backup that fails too
			more = append(more, fmt.Sprintf("{address: %s, backup: true}", farmServer(size).Addr()))
			failing = upTo(size + 1)
		case 1: // a part survives, but too small a one
			service = "health: {fail_open: 50%, when_down: remove}"
			failing = draw.Perm(size)[size/2:]
		}
		table := farmTable(size, check.String(), service, more...)
		if service == "" {
			table = farmTable(size, check.String(), "persistence: {timeout: 5m}", more...) + "persistent_clients: stay"
		}
		t.Logf("silent: %t, latency: %s, failing: %v\n%s", f.silent, f.latency, failing, table)

		f.start(t, fmt.Sprint(draw.Int()), table)
		time.Sleep(check.settled())
		for range 6 {
			length := between(draw, time.Second, pick(draw, 4*time.Second, 30*time.Second))
			f.set(true, failing...)
			time.Sleep(length)
			f.set(false, failing...)
			time.Sleep(check.settled())

			if out := f.watch(); len(out) > 0 {
				t.Fatalf("a common failure of %s has taken servers out: %v; now is %s", length, out, time.Now())
			}
			if v := f.checker.Verdicts().Of(farmKey); v.Down || slices.ContainsFunc(v.Shares, func(s ipvs.Share) bool { return s.Percent == 0 }) {
				t.Fatalf("after a common failure of %s, the verdict is %v", length, v)
			}
		}
	})
}

// Busy servers answer at very different speeds, and some are not probed at all during a short failure.
func TestShortCommonFailuresOfBusyServers(t *testing.T) {
	eachSeed(t, 10, func(t *testing.T, draw *rand.Rand) {
		const size = 60
		f := drawFarm(draw)
		for range 17 {
			f.detours = append(f.detours, pick(draw, 0, 0, between(draw, 0, 600*time.Millisecond)))
		}
		f.start(t, fmt.Sprint(draw.Int()), farmTable(size, "", "health: {when_down: remove}"))

		for range 3 {
			time.Sleep(10 * time.Second)
			f.set(true, upTo(size)...)
			time.Sleep(between(draw, time.Second, 3*time.Second))
			f.set(false, upTo(size)...)
		}

		time.Sleep(10 * time.Second)
		if out := f.watch(); len(out) > 0 {
			t.Errorf("silent: %t, servers have left: %v", f.silent, out)
		}
	})
}

// Servers fail and recover one after the other, as their pools of database connections do.
func TestCommonFailuresNeedNotBeSimultaneous(t *testing.T) {
	eachSeed(t, 100, func(t *testing.T, draw *rand.Rand) {
		f := drawFarm(draw)
		f.start(t, fmt.Sprint(draw.Int()), farmTable(3, "", "health: {when_down: remove}"))
		time.Sleep(defaultTimings.settled())

		for _, n := range draw.Perm(3) {
			f.set(true, n)
			time.Sleep(between(draw, 0, 200*time.Millisecond))
		}
		time.Sleep(between(draw, 3*time.Second, 10*time.Second))
		for _, n := range draw.Perm(3) {
			f.set(false, n)
			time.Sleep(between(draw, 0, time.Second))
		}

		time.Sleep(defaultTimings.settled())
		if out := f.watch(); len(out) > 0 {
			t.Errorf("silent: %t, servers have left: %v", f.silent, out)
		}
	})
}

func TestSingleFailuresAreNotDelayed(t *testing.T) {
	eachSeed(t, 150, func(t *testing.T, draw *rand.Rand) {
		f, check, size := drawFarm(draw), drawTimings(draw), pick(draw, 2, 3, 5, 24)
		table := farmTable(size, check.String(), pick(draw, "", "health: {fail_open: 30%}", "health: {fail_open: never}"))
		f.start(t, fmt.Sprint(draw.Int()), table)
		time.Sleep(check.settled() + between(draw, 0, check.interval))

		dead := draw.IntN(size)
		began := time.Now()
		f.set(true, dead)
		time.Sleep(check.settled())

		// A server alone needs its next probe, and the retries. Each starts up to 5 ms late.
		takes := f.latency
		if f.silent {
			takes = check.timeout
		}
		alone := f.firstProbeOf(dead, began).Add(time.Duration(check.fall-1)*(max(check.interval/4, takes)+5*time.Millisecond) + takes)

		// Unless the witnesses answer between two retries, they and one more probe of the server must follow.
		var allowed time.Duration
		if check.fall < 3 || 2*f.latency > check.interval/4 {
			allowed = 3*f.latency + 250*time.Millisecond
		}
		out := f.watch()
		if late := out[dead].Sub(alone); len(out) != 1 || late > allowed {
			t.Errorf("silent: %t, latency: %s, %v have left, %s later than without a comparison\n%s", f.silent, f.latency, out, late, table)
		}
	})
}

func TestAServerThatStaysDeadLeavesWithin6Seconds(t *testing.T) {
	eachSeed(t, 100, func(t *testing.T, draw *rand.Rand) {
		f, size := drawFarm(draw), pick(draw, 2, 3, 24)
		f.latency = time.Millisecond
		f.start(t, fmt.Sprint(draw.Int()), farmTable(size, "", ""))
		time.Sleep(defaultTimings.settled())

		// The earlier failures would make every server count as unstable.
		var recovered time.Time
		dead := draw.IntN(size)
		for earlier := draw.IntN(6); earlier >= 0; earlier-- {
			f.set(true, upTo(size)...)
			time.Sleep(between(draw, time.Second, 10*time.Second))
			recovered = time.Now()
			f.set(false, upTo(size)...)
			f.set(earlier == 0, dead)
			time.Sleep(10 * time.Second)
		}

		out := f.watch()
		if took := out[dead].Sub(recovered); len(out) != 1 || took < 0 || took > 6*time.Second {
			t.Errorf("silent: %t, %v have left, %s after the recovery", f.silent, out, took)
		}
	})
}

// Nothing can prove the edited check of a server that stays dead, if no other server has that check.
func TestAnUnprovenCheckKeepsNoDeadServer(t *testing.T) {
	table := func(argument string) string {
		own := fmt.Sprintf("{address: %s, checks: [own]}", farmServer(2).Addr())
		return strings.Replace(farmTable(2, "", "", own), "checks: {", "checks: {own: {exec: {run: own, args: ["+argument+"]}}, ", 1)
	}

	eachSeed(t, 20, func(t *testing.T, draw *rand.Rand) {
		f := drawFarm(draw)
		f.latency = time.Millisecond
		f.start(t, fmt.Sprint(draw.Int()), table("before"))
		time.Sleep(defaultTimings.settled())

		f.set(true, upTo(3)...)
		time.Sleep(defaultTimings.settled())
		f.node.Apply(t, table("after"))
		time.Sleep(between(draw, 0, 10*time.Second))

		f.set(false, 0)
		f.after(6*time.Second, "1 0 0")
	})
}

func TestCommonFailureAtMostDoublesTheProbes(t *testing.T) {
	eachSeed(t, 1, func(t *testing.T, draw *rand.Rand) {
		const size, regular = 1000, 500
		f := &farm{latency: time.Millisecond}
		f.start(t, fmt.Sprint(draw.Int()), farmTable(size, "", "health: {when_down: remove}"))
		time.Sleep(3 * time.Second)

		began := time.Now()
		f.set(true, upTo(size)...)
		time.Sleep(pick(draw, time.Second, 2*time.Second, 7*time.Second))
		f.set(false, upTo(size)...)
		time.Sleep(7 * time.Second)

		probes, most := f.probesSince(began), 0
		for i, first := range probes {
			end, _ := slices.BinarySearchFunc(probes, first.Add(time.Second), time.Time.Compare)
			most = max(most, end-i)
		}
		t.Logf("at most %d probes in a second", most)
		if out := f.watch(); most > 2*regular || len(out) > 0 {
			t.Errorf("%d probes in a second, and %d servers have left", most, len(out))
		}
	})
}

func TestWhatStillHappensAtOnce(t *testing.T) {
	backup := fmt.Sprintf("{address: %s, backup: true}", farmServer(2).Addr())
	for name, c := range map[string]struct{ table, failed, firstBack string }{
		"never":     {farmTable(2, "", "health: {fail_open: never}"), "0 0", "1 0"},
		"strict":    {farmTable(2, "", "health: {fail_open: never, when_down: remove}"), "- -", "1 -"},
		"a backup":  {farmTable(2, "", "", backup), "0 0 1", "1 0 0"},
		"unchecked": {farmTable(2, "", "", backup[:len(backup)-1]+", checks: []}"), "0 0 1", "1 0 0"},
	} {
		t.Run(name, func(t *testing.T) {
			eachSeed(t, 5, func(t *testing.T, draw *rand.Rand) {
				f := &farm{latency: time.Millisecond}
				f.start(t, fmt.Sprint(draw.Int()), c.table)
				time.Sleep(between(draw, 3*time.Second, 5*time.Second))

				f.set(true, 0, 1)
				f.after(3200*time.Millisecond, c.failed)
				f.set(false, 0)
				f.after(4100*time.Millisecond, c.firstBack)
			})
		})
	}
}

// The only witness fails two of any three probes, so it always seems to have just recovered.
func TestAnUnreliableWitnessCannotKeepADeadServer(t *testing.T) {
	eachSeed(t, 5, func(t *testing.T, draw *rand.Rand) {
		f := &farm{latency: time.Millisecond}
		f.start(t, fmt.Sprint(draw.Int()), farmTable(2, "", ""))
		time.Sleep(5 * time.Second)

		f.set(true, 0)
		f.pattern(1, true, true, false)
		f.after(22*time.Second, "0 1")
	})
}

func TestOtherEventsDuringACommonFailure(t *testing.T) {
	const service = "health: {when_down: remove}"
	for name, event := range map[string]func(*farm){
		"a new server":    func(f *farm) { f.node.Apply(f.t, farmTable(4, "", service)) },
		"an edited check": func(f *farm) { f.node.Apply(f.t, farmTable(3, "port: 80", service)) },
		"a move":          (*farm).move,
	} {
		t.Run(name, func(t *testing.T) {
			eachSeed(t, 20, func(t *testing.T, draw *rand.Rand) {
				f := drawFarm(draw)
				f.start(t, fmt.Sprint(draw.Int()), farmTable(3, "", service))
				time.Sleep(5 * time.Second)

				f.set(true, upTo(4)...)
				time.Sleep(between(draw, 0, 7*time.Second))
				event(f)
				time.Sleep(between(draw, 0, 7*time.Second))
				f.set(false, upTo(4)...)

				f.after(defaultTimings.settled(), "1 1 1")
				out := f.watch()
				delete(out, 3) // a new server gets clients only while no other is known to serve
				if len(out) > 0 {
					t.Errorf("silent: %t, servers have left: %v", f.silent, out)
				}
			})
		})
	}
}
