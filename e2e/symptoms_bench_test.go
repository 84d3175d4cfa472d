package e2e_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// symptoms are what happens before the active host is lost.
var symptoms = []struct {
	name string
	show func(*lab)
}{
	{"nothing", func(*lab) {}},
	{"frames lost for 0.1 s", func(o *lab) {
		mend := o.drop(o.framesFrom(o.active))
		time.Sleep(100 * time.Millisecond)
		mend()
		time.Sleep(1500 * time.Millisecond)
	}},
	{"5 % loss for 5 s", func(o *lab) {
		defer o.loseShare(5)()
		time.Sleep(5 * time.Second)
	}},
	{"ten stalls of 150 ms", func(o *lab) {
		for range 10 {
			o.stall(theActive, 150*time.Millisecond)
			time.Sleep(360 * time.Millisecond) // each meets another phase of the renewals
		}
	}},
	{"a standby stalled", func(o *lab) {
		o.stall(oneStandby, 300*time.Millisecond)
		time.Sleep(2 * time.Second)
	}},
	{"a standby restarted", func(o *lab) {
		standby := oneStandby(o)[0]
		o.strike(sigterm, standby)
		o.heal(sigterm, standby)
		time.Sleep(2 * time.Second)
	}},
}

func oneStandby(o *lab) []*node { return theStandbys(o)[:1] }

// TestBenchSymptoms prints a table for docs/reference/benchmarks.md: the failover after each symptom, and how often the
// lease is stretched on a lossy link. Like TestBenchOverload, it fails only if this checkout has two owners.
func TestBenchSymptoms(t *testing.T) {
	testenv.Given(t, "IPVS_HA_BENCH_COMMAND", "make bench-symptoms")
	testenv.Need(t, testenv.Netns)

	all := entrants()
	var rows strings.Builder
	for _, s := range symptoms {
		gaps := make([][]time.Duration, len(all))
		for range runs(t) {
			sideBySide(t, s.name, all, func(column int, o *lab) {
				s.show(o)
				time.Sleep(rand.N(100 * time.Millisecond)) // the gap depends on the phase of the renewals
				o.serving()

				h := o.measure(loseHost)
				gaps[column] = append(gaps[column], h.unserved)
				if e := all[column]; e.release == "" && e.formation != keepalivedPair && h.overlap > 0 {
					o.t.Errorf("%d packets were taken while another director took them too", h.overlap)
				}
			})
		}

		if len(gaps[0]) > 0 {
			fmt.Fprintf(&rows, "| %s | %s |\n", s.name, strings.Join(medians(gaps), " | "))
		}
	}

	shares := slices.Repeat([]string{"–"}, len(all))
	sideBySide(t, "1 % loss", all, func(column int, o *lab) {
		if o.keepalived == nil {
			defer o.loseShare(1)()
			shares[column] = fmt.Sprintf("%.1f %%", 100*o.stretchedShare(70*time.Second))
		}
	})

	printHeading(t)
	printColumns("before the active host is lost: median and worst seconds without service", all)
	fmt.Printf("%s| time with an extended lease at 1 %% loss | %s |\n\n", &rows, strings.Join(shares, " | "))
}

// sideBySide runs measure in a new, calm lab of each entrant, and returns when all have ended.
func sideBySide(t *testing.T, name string, all []entrant, measure func(column int, o *lab)) {
	t.Run(name, func(t *testing.T) {
		for i, e := range all {
			t.Run(e.title, func(t *testing.T) {
				alongside(t)
				o := newLab(t, asDeployed(e.formation), withProgram(e.release))
				o.startProbed()
				o.awaitShortLease()
				time.Sleep(time.Second + rand.N(time.Second)) // keepalived's gap depends on the phase of its advertisements
				o.serving()
				measure(i, o)
			})
		}
	})
}

func medians(columns [][]time.Duration) (cells []string) {
	for _, gaps := range columns {
		if len(gaps) == 0 {
			cells = append(cells, "–")
			continue
		}
		median, worst := middle(gaps)
		cells = append(cells, fmt.Sprintf("%.2f, %.2f", median.Seconds(), worst.Seconds()))
	}
	return cells
}

// stretchedShare lets d pass, and returns for what share of it the active director's fence was open for more than a lease.
func (l *lab) stretchedShare(d time.Duration) float64 {
	profile, err := timing.ByName("")
	must(l.t, err)
	left, stop := l.active.watchPermit()
	defer stop()

	var samples, stretched float64
	for began := time.Now(); time.Since(began) < d; time.Sleep(20 * time.Millisecond) {
		samples++
		if left() > profile.Lease {
			stretched++
		}
	}
	return stretched / samples
}
