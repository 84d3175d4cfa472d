package e2e_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// BenchmarkGroups compares three directors that have 32 groups with three that have the same addresses without groups.
// All clusters run at the same time, so that a busy machine slows them alike. It measures the processor time of idle
// agents, and how long a drain of d1 takes.
func BenchmarkGroups(b *testing.B) {
	const (
		count   = 32
		settle  = 15 * time.Second // the first two series of announcements
		measure = 30 * time.Second
	)
	drains := runs(b)
	b.ReportMetric(0, "ns/op")
	cases := []*struct {
		title  string
		spread int // the groups prefer so many directors in turn
		*lab
		want   owners
		shares [3]float64
	}{{title: "no groups"}, {title: "32 groups, all on d1", spread: 1}, {title: "32 groups, spread evenly", spread: 3}}
	for _, c := range cases {
		c.lab = newLab(b, threeNodes, onlyVIPs())
		c.want = owners{api.DefaultGroup: c.nodes[0]}
		vips, groups := []string{"10.9.0.100"}, []string{}
		for i := range count {
			if vip := fmt.Sprint("10.9.0.", 101+i); c.spread == 0 {
				vips = append(vips, vip)
			} else {
				name, n := fmt.Sprint("g", i), c.nodes[i%c.spread]
				c.want[name], groups = n, append(groups, fmt.Sprintf("%s: {vips: [%s], prefer: [%s]}", name, vip, n.name))
			}
		}
		c.startAll()
		c.mustTake(tableOfVIPs(vips...) + "groups: {" + strings.Join(groups, ", ") + "}\n")
		c.place(c.want)
	}
	time.Sleep(settle)
	for _, c := range cases {
		c.awaitShortLease()
	}
	add := func(sign float64) {
		for _, c := range cases {
			for i, n := range c.nodes {
				c.shares[i] += sign * 100 * n.processorTime().Seconds() / measure.Seconds()
			}
		}
	}
	add(-1)
	time.Sleep(measure)
	add(1)
	for _, c := range cases {
		if moved := c.place(c.want); moved > 0 {
			b.Errorf("%s: %d groups have moved by themselves", c.title, moved)
		}
	}
	table := "\n| table | idle d1, the leader | d2 | d3 | most above no groups | drain of d1: median | worst |\n|---|---|---|---|---|---|---|\n"
	for _, c := range cases {
		var took []time.Duration
		for range drains {
			c.place(c.want)
			took = append(took, c.timeDrain(c.nodes[0], 1+count))
		}
		median, worst := middle(took)
		s, base := c.shares, cases[0].shares
		more := max(s[0]-base[0], s[1]-base[1], s[2]-base[2])
		table += fmt.Sprintf("| %s | %.2f %% | %.2f %% | %.2f %% | %.2f %% | %d ms | %d ms |\n", c.title, s[0], s[1], s[2], more, median.Milliseconds(), worst.Milliseconds())
		if more > 2 {
			missed(b, "%s: an idle agent needs %.2f %% of a processor more than without groups", c.title, more)
		}
		if worst > 2*time.Second {
			missed(b, "%s: a drain took %v", c.title, worst)
		}
	}
	fmt.Println(table)
}

// place transfers each group that has another owner, and returns their number.
func (l *lab) place(want owners) (moved int) {
	l.t.Helper()
	groups := slices.Sorted(maps.Keys(want))
	for group, n := range l.awaitOwners(groups...) {
		if n != want[group] {
			n.mustHA("transfer", want[group].name, "--group", group)
			moved++
		}
	}
	l.awaitOwners(groups...)
	return moved
}

// timeDrain returns the time until a drain of n has ended and the other directors have all VIPs. It then undoes the drain.
func (l *lab) timeDrain(n *node, vips int) time.Duration {
	l.t.Helper()
	began := time.Now()
	n.mustHA("drain", n.name)
	l.await("all VIPs on the other directors", func() error {
		held := 0
		for _, o := range l.others(n) {
			held += strings.Count(l.runIn(o.ns, "ip", "-o", "addr", "show", "eth0"), "noprefixroute")
		}
		return unless(held == vips, "%d of %d", held, vips)
	})
	took := time.Since(began)
	n.mustHA("undrain", n.name)
	return took
}
