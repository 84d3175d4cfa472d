package e2e_test

import (
	"os"
	"testing"
	"time"
)

// coreSpeed is the speed of the processor core for which the manual gives rates.
const coreSpeed = 3000 // million instructions a second

// A steadyLoad is traffic that keeps a director's table at one size.
type steadyLoad struct {
	name     string
	method   string // droute, masq or snat
	group    string // that has the VIP; "" = the default group
	idle     int    // connections that stay open
	short    int    // connections a second that open and close
	halfOpen int    // SYNs a second that nothing follows
}

var steadyLoads = []steadyLoad{
	{name: "droute", method: "droute", idle: 33_333, short: 667},
	{name: "half_open", method: "droute", halfOpen: 500},
	{name: "group", method: "droute", group: "web", halfOpen: 500},
	{name: "idle", method: "droute", idle: 100_000},
	{name: "masq", method: "masq", idle: 33_333, short: 667},
	{name: "snat", method: "snat", idle: 33_333, short: 667},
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
	for _, load := range steadyLoads {
		b.Run(load.name, func(b *testing.B) { benchSteady(b, &f, load) })
	}

	if len(f.rows) == 0 && !b.Failed() {
		b.Fatal("nothing was measured: PART is droute, masq, snat, half_open, group or idle")
	}
}

func benchSteady(b *testing.B, f *figureTable, load steadyLoad) {
	// keepalived comes first, for the reason that packetVariants gives.
	var peer float64 // what the load costs keepalived; 0 = not measured
	if load.short > 0 {
		b.Run("keepalived", func(b *testing.B) {
			idle, busy := startKeepalivedSite(b, load).measure()
			peer = reportSite(b, f, load, "keepalived", idle, busy)
		})
	}

	eachBuild(b, false, func(b *testing.B, build string, programs option) {
		s := startSite(b, load, programs)
		idle, busy := s.measure()
		of := load.name + ", " + build
		compare := func(what string, cost, base, limit float64) {
			f.add(b, what, of, "%.1f and %.1f million instructions a second: %.2f times", cost, base, cost/base)
			if build == "new" && limit > 0 && cost > limit*base {
				missed(b, "%s: %.2f times, more than %v", what, cost/base, limit)
			}
		}

		switch {
		case load.halfOpen > 0:
			compare("the owner's agent, with the load and without", busy.owner, idle.owner, 5)
		case load.short == 0:
			compare("both agents, with the load and without", busy.owner+busy.standby, idle.owner+idle.standby, 3)
		default:
			if cost := reportSite(b, f, load, build, idle, busy); peer > 0 {
				compare("both directors less their idle cost, and keepalived's", cost, peer, map[string]float64{"droute": 2.7}[load.method])
			}
		}

		s.transfer()
		s.loseOwner()
		if !b.Failed() {
			f.add(b, "a transfer and a host loss", of, "all %d real and %d played connections survive", len(s.held), len(s.idle))
		}
	})
}

// reportSite adds the cost of a load with short connections to the table. It returns that of both directors, less their idle cost.
func reportSite(b *testing.B, f *figureTable, load steadyLoad, system string, idle, busy steadyCost) float64 {
	of := load.name + ", " + system
	all := busy.all - idle.all
	owner, standby := busy.owner-idle.owner, busy.standby-idle.standby
	f.add(b, "million instructions a second, less the idle cost", of, "%.1f: the owner's agent %.1f, the standby's %.1f, kernels %.1f; idle %.1f",
		all, owner, standby, all-owner-standby, idle.all)

	// The timers of the two directors cannot be told apart, so the owner pays for both.
	each := (all - standby - (busy.backup - idle.backup)) / float64(load.short)
	f.add(b, "instructions of the owner for a connection", of, "%.0f, or %.0f connections a second for one core", each*1e6, coreSpeed/each)
	return all
}
