package e2e_test

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

const (
	// coreSpeed is the speed of the processor core for which the manual gives rates.
	coreSpeed = 3000e6 // instructions a second

	openConnections = 33_333
	// crowdedEntries is the size of a table that takes 16,700 short connections a second.
	crowdedEntries = 2_000_000

	// IPVS's hash table has 2^bits buckets.
	debianBits, packagedBits = 12, conns.TableBits
)

// A shortLoad is one of short connections. An aim is the most that ipvs-ha may need, as a multiple of a peer's instructions.
type shortLoad struct {
	method    string
	briefRate int
	// At both of these rates, the nudges rest. A line that began below that would be too flat.
	lowRate, highRate int
	aims              map[string]float64 // by peer, with the same table
	crowdedAims       map[string]float64
}

var shortLoads = []shortLoad{
	{"droute", 5000, 2600, 5000, map[string]float64{"keepalived": 1.27}, map[string]float64{"keepalived": 0.55}},
	{"masq", 5000, 2600, 5000, map[string]float64{"keepalived": 1.2}, nil},
	{"snat", 1600, 1200, 2000, map[string]float64{"keepalived": 2.2, "conntrackd": 0.7}, nil},
}

// A contender is a system that can run a site.
type contender struct {
	name  string
	bits  int // as installed
	start func(*testing.B, steadyLoad) *site
}

func (c contender) isPeer() bool { return c.name == "keepalived" || c.name == "conntrackd" }

// A rateBench measures one shortLoad. All costs are instructions of the owner.
type rateBench struct {
	shortLoad
	figures *figureTable
	runs    int

	// perLink is what a connection costs for each entry in a bucket of the hash table; 0 = not measured.
	perLink float64
}

func benchRates(b *testing.B, f *figureTable, load shortLoad) {
	runs, err := strconv.Atoi(os.Getenv("IPVS_HA_RUNS"))
	if err != nil || runs < 1 {
		b.Fatalf("RUNS: %q is no number of runs", os.Getenv("IPVS_HA_RUNS"))
	}

	r := &rateBench{shortLoad: load, figures: f, runs: runs}
	b.Run("brief", func(b *testing.B) { r.compare(b, "with the same table", r.aims, r.brief) })
	b.Run("crowded", func(b *testing.B) {
		if tableGrows() {
			b.Skip("on this kernel, no further host can fill the directors' tables")
		}
		r.compare(b, "with two million entries, as installed", r.crowdedAims, r.crowded)
	})
	b.Run("steady", func(b *testing.B) { r.eachContender(b, r.steady) })
}

// eachContender begins with the peers, for the reason that packetVariants gives.
func (r *rateBench) eachContender(b *testing.B, run func(*testing.B, contender)) {
	peers := []contender{{"keepalived", debianBits, startKeepalivedSite}}
	if r.method == "snat" {
		peers = append(peers, contender{"conntrackd", debianBits, startConntrackdSite})
	}
	for _, c := range peers {
		b.Run(c.name, func(b *testing.B) { run(b, c) })
	}

	eachBuild(b, false, func(b *testing.B, build string, programs option) {
		bits := map[string]int{"new": packagedBits, "old": debianBits}[build]
		run(b, contender{build, bits, func(b *testing.B, load steadyLoad) *site { return startSite(b, load, programs) }})
	})
}

// compare reports the median cost of each contender, and its ratio to those of the peers. Each run has a new site, whose
// VIP moves after the last.
func (r *rateBench) compare(b *testing.B, what string, aims map[string]float64, measure func(*testing.B, contender) (*site, float64)) {
	peers := map[string]float64{}
	r.eachContender(b, func(b *testing.B, c contender) {
		of := r.method + ", " + c.name
		var costs []float64
		for run := range r.runs {
			b.Run(strconv.Itoa(run), func(b *testing.B) {
				s, cost := measure(b, c)
				costs = append(costs, cost)
				if run == r.runs-1 && !c.isPeer() {
					s.move(r.figures, of)
				}
			})
		}
		if len(costs) == 0 {
			return
		}

		cost := median(costs)
		figure := fmt.Sprintf("%.0f, of %.0f", cost, costs)
		if c.isPeer() {
			peers[c.name] = cost
		}
		for _, peer := range []string{"keepalived", "conntrackd"} {
			if c.isPeer() || peers[peer] == 0 {
				continue
			}
			ratio := cost / peers[peer]
			figure += fmt.Sprintf("; %.2f times %s's", ratio, peer)
			if aim := aims[peer]; c.name == "new" && aim > 0 && ratio > aim {
				missed(b, "%s: %.2f times %s's, more than %v", what, ratio, peer, aim)
			}
		}
		r.figures.add(b, "instructions for a connection "+what, of, "%s", figure)
	})
}

func (r *rateBench) load(bits, rate int) steadyLoad {
	return steadyLoad{method: r.method, bits: bits, idle: openConnections, short: rate}
}

// brief returns the cost of a connection in a table with the same buckets for all.
func (r *rateBench) brief(b *testing.B, c contender) (*site, float64) {
	s := c.start(b, r.load(packagedBits, r.briefRate))
	return s, s.briefCost(s.restingSecond())
}

// crowded is like brief, with the table that the contender has as installed, and with a crowd in it.
func (r *rateBench) crowded(b *testing.B, c contender) (*site, float64) {
	s := c.start(b, r.load(c.bits, r.briefRate))
	resting := s.restingSecond()
	if c.name != "keepalived" {
		s.crowdTable()
		return s, s.briefCost(resting)
	}

	// Only few buckets show the cost of a link clearly, and it is the kernel's whatever the system.
	sparse := s.briefCost(resting)
	added := crowdedEntries + 2*(s.player.opened-openConnections) // both directors' entries are in the one table
	s.crowdTable()
	cost := s.briefCost(resting)

	r.perLink = (cost - sparse) / (float64(added) / float64(int(1)<<c.bits))
	r.figures.add(b, "instructions for a connection and each entry in a bucket", r.method, "%.1f", r.perLink)
	return s, cost
}

// steady divides the whole cost into a fixed one and that of a connection.
func (r *rateBench) steady(b *testing.B, c contender) {
	load := r.load(packagedBits, r.highRate)
	load.later = r.lowRate
	s := c.start(b, load)
	resting := s.restingSecond()
	high := s.loadedSecond()
	s.load.short = load.later
	low := s.loadedSecond()
	whole := s.steadyCost()

	// All that the typical second leaves out is charged to the connections, although a small part of it is fixed.
	opening := (high - low) * 1e6 / float64(r.highRate-r.lowRate)
	fixed := low*1e6 - opening*float64(r.lowRate)
	each := opening + (whole.ofOwner()-low)*1e6/float64(r.lowRate)

	of := r.method + ", " + c.name
	r.figures.add(b, "instructions of the owner", of, "%.0f for a connection, of which %.0f while it is open; %.1f million a second, of which %.1f at rest",
		each, opening, fixed/1e6, resting)
	if r.perLink > 0 {
		r.figures.add(b, "connections a second for one core", of, "%.0f as installed, %.0f with 2^%d buckets",
			r.rate(fixed, each, c.bits), r.rate(fixed, each, packagedBits), packagedBits)
	}

	if !c.isPeer() {
		s.move(r.figures, of)
	}
}

// rate returns the connections a second that use up a core. The table grows with the rate, and so does the cost of each:
//
//	coreSpeed = fixed + each × rate + growth × rate²
func (r *rateBench) rate(fixed, each float64, bits int) float64 {
	growth := r.perLink * closedLife.Seconds() / float64(int(1)<<bits)
	return (math.Sqrt(each*each+4*growth*(coreSpeed-fixed)) - each) / (2 * growth)
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
