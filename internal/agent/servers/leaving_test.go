package servers

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/inherited"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// scene runs a story on a farm whose servers have passed, with several phases of the probes.
func scene(t *testing.T, name, table string, story func(*farm)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		eachSeed(t, 2, func(t *testing.T, draw *rand.Rand) {
			f := &farm{latency: time.Millisecond}
			f.start(t, fmt.Sprint(draw.Int()), table)
			time.Sleep(3 * time.Second)
			story(f)
		})
	})
}

// report writes the verdicts to the log.
func (f *farm) report() {
	for _, report := range fsm.Reports(1, slices.Collect(f.checker.Verdicts().All())) {
		if err := f.node.Replica.Report(f.t.Context(), report); err != nil {
			f.t.Fatal(err)
		}
	}
}

// move lets d1 lose its role and get it back, so that it starts from the verdicts in the log.
func (f *farm) move() {
	f.report()
	f.role.Set(role.Role{CaughtUp: true})
	time.Sleep(time.Second)
	f.role.Set(role.Role{CaughtUp: true, Active: true, Term: 2})
}

// A failure takes 1 to 3 s to count, and a recovery 2 to 4 s.
func TestRemoveAfter(t *testing.T) {
	table := farmTable(3, "", "health: {remove_after: 1m}")
	scene(t, "two steps", table, func(f *farm) {
		f.set(true, 0)
		f.after(3100*time.Millisecond, "0 1 1")
		f.after(57*time.Second, "0 1 1")
		f.after(3*time.Second, "- 1 1")
		f.move()
		f.after(5*time.Second, "- 1 1")
		f.set(false, 0)
		f.after(4100*time.Millisecond, "1 1 1")
	})
	scene(t, "not by default", farmTable(3, "", ""), func(f *farm) {
		f.set(true, 0)
		f.after(5*time.Minute, "0 1 1")
	})
	scene(t, "it delays nothing", farmTable(3, "", "health: {remove_after: 1m, when_down: remove}"), func(f *farm) {
		f.set(true, 0)
		f.after(3100*time.Millisecond, "- 1 1")
	})
	for limit, lasts := range map[string]time.Duration{"10s": 10 * time.Second, "1h": 30 * time.Second} {
		strict := "health: {fail_open: never, when_down: remove, remove_after: " + limit + "}"
		scene(t, "a weightless server with "+limit, farmTable(2, "", strict, "{address: 10.8.0.3, weight: 0}"), func(f *farm) {
			f.set(true, 2)
			f.after(lasts, "1 1 0")
			f.after(3100*time.Millisecond, "1 1 -")
		})
	}
	scene(t, "its time stands still during fail_open", table, func(f *farm) {
		f.set(true, 0)
		f.after(30*time.Second, "0 1 1")
		f.set(true, 1, 2)
		f.after(5*time.Minute, "1 1 1")
		f.set(false, 1, 2)
		f.after(25*time.Second, "0 1 1")
		f.after(15*time.Second, "- 1 1")
	})
	scene(t, "an unstable server that passes keeps its connections", farmTable(3, "", "health: {remove_after: 8s}"), func(f *farm) {
		for _, wait := range []time.Duration{5 * time.Second, 9 * time.Second, 17 * time.Second} {
			f.set(true, 0)
			f.after(3100*time.Millisecond, "0 1 1")
			f.set(false, 0)
			f.after(wait-4*time.Second, "0 1 1")
			f.after(4*time.Second, "1 1 1")
		}
	})
}

func TestAbsoluteWeights(t *testing.T) {
	table := func(key, service string) string {
		return "checks: {web: {exec: {run: web" + key + "}}}\nservices: [{service: '" + farmKey.String() +
			"', checks: [web], destinations: [10.8.0.1, 10.8.0.2, 10.8.0.3, {address: 10.8.0.4, weight: 0}], " + service + "}]"
	}
	report := func(f *farm) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.weights = map[int]int32{0: 15, 1: 47, 3: 5}
	}

	scene(t, "with the key", table(", absolute_weight: true", ""), func(f *farm) {
		report(f)
		f.after(2100*time.Millisecond, "15 47 1 0")
		f.move()
		f.after(0, "15 47 1 0")
		f.set(true, 1)
		f.after(4*time.Second, "15 0 1 0")
		f.set(true, 0, 2)
		f.after(4*time.Second, "15 47 1 0")
		f.set(false, 0, 1, 2)
		f.after(7*time.Second, "15 47 1 0")
		f.node.Apply(f.t, table("", ""))
		f.after(0, "1 1 1 0")
	})
	scene(t, "with a slow start", table(", absolute_weight: true", "health: {slow_start: 100s}"), func(f *farm) {
		report(f)
		f.set(true, 1)
		f.after(4*time.Second, "150 0 10 0")
		f.set(false, 1)
		f.after(4100*time.Millisecond, "150 47 10 0")
		f.after(100*time.Second, "150 470 10 0")
	})
	scene(t, "without the key", table("", ""), func(f *farm) {
		report(f)
		f.after(3*time.Second, "1 1 1 0")
	})
}

func TestInheritedServers(t *testing.T) {
	const strict = "health: {fail_open: never, when_down: remove}"
	takeOver := func(f *farm, after time.Duration, table string) {
		used := inherited.Service{Key: farmKey, Servers: []netip.AddrPort{farmServer(1), farmServer(0)}}
		if _, err := f.checker.Inherit(f.t.Context(), []inherited.Service{used}); err != nil {
			f.t.Fatal(err)
		}
		time.Sleep(after)
		f.node.Apply(f.t, table)
	}

	scene(t, "until their first result", "services: []", func(f *farm) {
		f.set(true, 1)
		takeOver(f, time.Second, farmTable(3, "interval: 1h, retry_interval: 100ms", strict))
		f.after(0, "1 1 -")
		f.after(2300*time.Millisecond, "1 - 1")
		if out := f.watch(); len(out) != 1 {
			f.t.Errorf("%v have left", out)
		}
	})
	scene(t, "while the check passes nowhere", "services: []", func(f *farm) {
		f.set(true, 0, 1, 2)
		takeOver(f, 0, farmTable(3, "", strict))
		f.after(time.Minute, "1 1 -")

		report, err := f.checker.Health(f.t.Context(), api.HealthQuery{})
		if err != nil || !strings.Contains(fmt.Sprint(report.Warnings), "check web has not passed on this director since the takeover") {
			f.t.Errorf("warnings %q, %v", report.Warnings, err)
		}

		f.set(false, 2)
		f.after(time.Minute, "- - 1")
	})
	scene(t, "beside a server without checks", "services: []", func(f *farm) {
		takeOver(f, 0, farmTable(3, "", "", "{address: 10.8.0.4, checks: []}"))
		f.after(0, "1 1 0 1")
	})
	scene(t, "not after a change that has failed", "services: []", func(f *farm) {
		takeOver(f, time.Minute, farmTable(3, "", strict))
		f.after(0, "- - -")
	})
	scene(t, "not in a service that the table has", farmTable(1, "", strict), func(f *farm) {
		takeOver(f, 0, farmTable(3, "", strict))
		f.after(0, "1 - -")
	})
}
