package e2e_test

import (
	"os"
	"testing"
	"time"
)

// A steadyLoad is traffic that keeps a director's table at one size.
type steadyLoad struct {
	name     string
	method   string // droute, masq or snat
	group    string // that has the VIP; "" = the default group
	bits     int    // IPVS's hash table has 2^bits buckets
	idle     int    // connections that stay open
	short    int    // connections a second that open and close
	later    int    // the value of short in a second measurement
	halfOpen int    // SYNs a second that nothing follows
}

// With more buckets, passes over the empty ones would raise the base of the ratios.
var steadyLoads = []steadyLoad{
	{name: "half_open", method: "droute", bits: debianBits, halfOpen: 500},
	{name: "group", method: "droute", bits: debianBits, group: "web", halfOpen: 500},
	{name: "idle", method: "droute", bits: debianBits, idle: 100_000},
}

// IPVS keeps the entries of a steadyLoad for this long.
const closedLife, halfOpenLife = 2 * time.Minute, time.Minute

// entries returns the size at which the load keeps the table.
func (l steadyLoad) entries() int {
	return l.synced() + l.halfOpen*int(halfOpenLife.Seconds())
}

// synced returns how many of those entries a standby has.
func (l steadyLoad) synced() int {
	return l.idle + l.short*int(closedLife.Seconds())
}

// settling returns the time after which entries expire as fast as they come, and the agents have done all that they do once.
func (l steadyLoad) settling() time.Duration {
	const slack = 5 * time.Second // the kernel's long timers are late
	if l.short > 0 {
		return closedLife + slack
	}
	return halfOpenLife + slack
}

// BenchmarkConnections counts the instructions of a pair under steady loads, and then moves its VIP. It prints a table for
// docs/reference/measurements.md; bench/connections.md has the method.
func BenchmarkConnections(b *testing.B) {
	if os.Getenv("IPVS_HA_GUEST") == "" || os.Getenv("IPVS_HA_PACE") != "0" {
		b.Skip("needs the guest whose clock counts instructions: make bench-connections")
	}

	var f figureTable
	defer f.print(b, "load")
	for _, load := range shortLoads {
		b.Run(load.method, func(b *testing.B) { benchRates(b, &f, load) })
	}
	for _, load := range steadyLoads {
		b.Run(load.name, func(b *testing.B) { benchSteady(b, &f, load) })
	}

	if len(f.rows) == 0 && !b.Failed() {
		b.Fatal("nothing was measured: PART is droute, masq, snat, half_open, group or idle")
	}
}

func benchSteady(b *testing.B, f *figureTable, load steadyLoad) {
	eachBuild(b, false, func(b *testing.B, build string, programs option) {
		s := startSite(b, load, programs)
		idle, busy := s.measure()
		of := load.name + ", " + build
		compare := func(what string, cost, base, limit float64) {
			f.add(b, what, of, "%.1f and %.1f million instructions a second: %.2f times", cost, base, cost/base)
			if build == "new" && cost > limit*base {
				missed(b, "%s: %.2f times, more than %v", what, cost/base, limit)
			}
		}

		if load.halfOpen > 0 {
			compare("the owner's agent, with the load and without", busy.owner, idle.owner, 5)
		} else {
			compare("both agents, with the load and without", busy.owner+busy.standby, idle.owner+idle.standby, 3)
		}
		s.move(f, of)
	})
}
