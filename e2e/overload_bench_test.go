package e2e_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// overload is a row of the benchmark, or several.
type overload struct {
	name    string
	guest   bool       // runs only there, and the others only outside it
	hosts   func(*lab) // prepares them, before the programs start
	prepare func(*lab) // after that, and before the wait for a calm cluster
	load    func(*lab)
	again   func(*lab) // follows load, and has a row of its own
	api     bool       // keepalived has none
	split   bool       // a pair may have two owners
}

var overloads = []overload{
	{name: "full link outward", prepare: outwardDefault.narrow, load: fullLink(12 * time.Second)},
	{name: "full link inward", prepare: inwardFIFO.narrow, load: fullLink(12 * time.Second)},
	{name: "packet loss", load: loseFrames},
	{name: "stall of the active node", load: stalling(theActive, 1), again: stalling(theActive, 2)},
	{name: "stall of the standbys", load: stalling(theStandbys, 1), again: stalling(theStandbys, 2)},
	{name: "stall of all nodes", load: stalling(allNodes, 1), again: stalling(allNodes, 2)},
	{name: "busy API", api: true, prepare: applyLargeTable, load: poll},
	{name: "calm host loss", load: loseHost},
	{name: "deaf leader", split: true, load: deafen},
	{name: "CPU quota", guest: true, hosts: confineWithoutPriority, load: throttle},
	{name: "stall of all disks", guest: true, hosts: ownDisks, load: freezeDisks},
	{name: "memory pressure", guest: true, hosts: installOnDisks, load: exhaustMemory},
	{name: "flood of connections", guest: true, hosts: addFloodExit, prepare: applyFloodTable, load: flood},
}

// aftermath is how long the measurement goes on after a load.
const aftermath = 4 * time.Second

// entrant is a column of the benchmark.
type entrant struct {
	title     string
	formation formation
	release   string // the binary, if not that of this checkout
}

func entrants() []entrant {
	all := []entrant{{string(threeNodes), threeNodes, ""}, {string(aPair), aPair, ""}, {string(keepalivedPair), keepalivedPair, ""}}
	if old := os.Getenv("IPVS_HA_OLD_BIN"); old != "" {
		for _, f := range []formation{threeNodes, aPair} {
			all = append(all, entrant{fmt.Sprintf("%s of %s", f, releaseTitle()), f, old}) // becomes part of paths in YAML, so it has no comma
		}
	}
	return all
}

// TestBenchOverload prints the rows of a table for docs/reference/benchmarks.md. It fails if this checkout has two owners, but
// not for any other figure. It is a test because benchmarks cannot run in parallel: outside the guest, all entrants
// suffer a load at the same time, so that other load on the machine hits them alike.
func TestBenchOverload(t *testing.T) {
	testenv.Given(t, "IPVS_HA_BENCH_COMMAND", "make bench-overload")
	testenv.Need(t, testenv.Netns) // the campaigns set that variable too, and select by label
	all := entrants()
	var rows strings.Builder
	for _, c := range overloads {
		if c.guest == native {
			continue
		}
		cells := [][]string{slices.Repeat([]string{"–"}, len(all)), slices.Repeat([]string{"–"}, len(all))}
		t.Run(c.name, func(t *testing.T) {
			t.Cleanup(func() { // after the parallel subtests
				fmt.Fprintf(&rows, "| %s | %s |\n", c.name, strings.Join(cells[0], " | "))
				if c.again != nil {
					fmt.Fprintf(&rows, "| two more | %s |\n", strings.Join(cells[1], " | "))
				}
			})
			for i, e := range all {
				if c.api && e.formation == keepalivedPair {
					continue
				}
				t.Run(e.title, func(t *testing.T) {
					if !c.api { // its clients fill the machine
						alongside(t)
					}
					cells[0][i] = "failed"
					for row, h := range c.run(t, e) {
						cells[row][i] = h.String()
					}
				})
			}
		})
	}
	if rows.Len() == 0 {
		return
	}
	printHeading(t)
	printColumns("seconds without service (moves)", all)
	fmt.Println(&rows)
}

// printColumns prints the head of a table.
func printColumns(corner string, all []entrant) {
	var titles []string
	for _, e := range all {
		titles = append(titles, e.title)
	}
	fmt.Printf("| %s | %s |\n|---%s|\n", corner, strings.Join(titles, " | "), strings.Repeat("|---", len(all)))
}

// run returns the harm for each row.
func (c overload) run(t *testing.T, e entrant) (rows []harm) {
	if !native {
		slacken(t)
	}
	o := newLab(t, asDeployed(e.formation), withProgram(e.release))
	if c.hosts != nil {
		c.hosts(o)
	}
	o.startProbed()
	if c.prepare != nil {
		c.prepare(o)
	}
	o.awaitShortLease()
	o.serving()
	for _, load := range []func(*lab){c.load, c.again} {
		if load == nil {
			continue
		}
		h := o.measure(func(o *lab) { load(o); time.Sleep(aftermath) })
		t.Log(h)
		if judged := e.release == "" && (e.formation == threeNodes || e.formation == aPair && !c.split); judged && h.overlap > 0 {
			o.logs()
			t.Errorf("%d packets were taken while another director took them too", h.overlap)
		}
		rows = append(rows, h)
	}
	return rows
}
