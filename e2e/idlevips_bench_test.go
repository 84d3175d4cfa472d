package e2e_test

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// BenchmarkIdleVIPs compares the processor time of idle clusters with one VIP and with a thousand. They run at the same
// time, so that a busy machine slows both alike.
func BenchmarkIdleVIPs(b *testing.B) {
	const (
		settle  = 15 * time.Second // the first two series of announcements
		measure = 60 * time.Second // six rounds of the later ones
	)
	cases := []struct {
		count  int
		family string
		format string
		*lab
		before map[*node]time.Duration
	}{
		{count: 1, family: "IPv4", format: "10.9.%d.%d"},
		{count: 1000, family: "IPv4", format: "10.9.%d.%d"},
		{count: 1000, family: "IPv6", format: "2001:db8::%d:%d"},
	}
	for i := range cases {
		c := &cases[i]
		var table strings.Builder
		table.WriteString("services: []\nvips:\n")
		for n := range c.count {
			fmt.Fprintf(&table, "  - {address: \""+c.format+"\"}\n", 1+n/250, 1+n%250)
		}
		c.lab, c.before = newLab(b, threeNodes, owning(table.String()), manyNetworks), map[*node]time.Duration{}
		c.start()
	}
	time.Sleep(settle)
	owners := make([]*node, len(cases))
	for i, c := range cases {
		owners[i] = c.awaitLeader()
		if held := strings.Count(c.runIn(owners[i].ns, "ip", "-o", "addr", "show", "eth0"), "noprefixroute"); held != c.count {
			b.Fatalf("the active director has %d of %d VIPs", held, c.count)
		}
	}
	began := time.Now()
	for _, c := range cases {
		for _, n := range c.nodes {
			c.before[n] = n.processorTime()
		}
	}
	time.Sleep(measure)
	share := func(i int, n *node) float64 {
		return 100 * float64(n.processorTime()-cases[i].before[n]) / float64(time.Since(began))
	}
	one := share(0, owners[0])
	fmt.Print("\n| VIPs | active director | standby | active, compared with one VIP |\n|---|---|---|---|\n")
	for i, c := range cases {
		active := share(i, owners[i])
		fmt.Printf("| %d, %s | %.2f %% | %.2f %% | %.1f |\n", c.count, c.family, active, share(i, c.others(owners[i])[0]), active/one)
	}
	for i, c := range cases {
		if c.awaitLeader() != owners[i] {
			b.Errorf("the %d VIPs of %s have moved", c.count, c.family)
		}
	}
}
