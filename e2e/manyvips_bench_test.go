package e2e_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// BenchmarkManyVIPs moves 300 addresses b.N times in each way, with ipvs-ha and with keepalived. It
// prints how long no director accepted packets for the first and the last IPv4 address and the last
// IPv6 address, and compares this with the move of a single address.
func BenchmarkManyVIPs(b *testing.B) {
	netlab.RealTime(b)
	table, first4, last4, last6 := manyTable()
	var excluded strings.Builder // an advertisement has no room for this many addresses
	for line := range strings.Lines(table) {
		if _, after, ok := strings.Cut(line, "tcp://"); ok {
			address, _, _ := strings.Cut(after, ":80\"")
			fmt.Fprintf(&excluded, "\t\t%s dev eth0\n", strings.Trim(address, "[]"))
		}
	}
	one, many := []string{"10.9.0.100"}, []string{first4, last4, last6}
	var rows strings.Builder
	for _, c := range []struct {
		name, count string
		vips        []string // probed addresses
		make        func(testing.TB) *lab
	}{
		{"ipvs-ha", "1", one, func(b testing.TB) *lab { return newLab(b, threeNodes, owning(vipTable)) }},
		{"ipvs-ha", "300", many, func(b testing.TB) *lab { return newLab(b, threeNodes, owning(table), manyNetworks) }},
		{"keepalived", "1", one, func(b testing.TB) *lab { return newLab(b, keepalivedPair, separateDisks) }},
		{"keepalived", "301", many, func(b testing.TB) *lab {
			k := newLab(b, keepalivedPair, separateDisks).keepalived
			k.more = excluded.String()
			return k.lab
		}},
	} {
		b.Run(c.name+"/"+c.count, func(b *testing.B) {
			s := c.make(b)
			s.addIPv6()
			s.start()
			for _, what := range []event{hostLoss, sigterm, transfer} {
				gaps, two := make([][]time.Duration, len(c.vips)), 0
				b.Run(string(what), func(b *testing.B) {
					clear(gaps) // discard the warm-up
					two = 0
					for range b.N {
						for i, m := range nobodyFor(s, what, c.vips) {
							gaps[i], two = append(gaps[i], m.nobody), two+m.overlap
						}
					}
				})
				if b.Failed() {
					return
				}
				if len(gaps[0]) == 0 {
					continue // not selected
				}
				fmt.Fprintf(&rows, "| %s | %s | %s |", what, c.name, c.count)
				for _, g := range gaps {
					slices.Sort(g)
					fmt.Fprintf(&rows, " %d, %d ms |", g[len(g)/2].Milliseconds(), g[len(g)-1].Milliseconds())
				}
				fmt.Fprintf(&rows, " %d |\n", two)
			}
		})
	}
	fmt.Print("\n| event | system | VIPs | nobody: the first of IPv4, median and worst | the last of IPv4 | the last of IPv6 | two |\n|---|---|---|---|---|---|---|\n", rows.String())
	fmt.Printf("%s, host: %s\n", os.Getenv("IPVS_HA_BENCH_COMMAND"), os.Getenv("IPVS_HA_BENCH_HOST"))
}

// nobodyFor applies an event to the owner, and returns the results of the probed VIPs.
func nobodyFor(l *lab, what event, vips []string) []outcome {
	l.awaitWhole()
	former := l.owner()
	var probes []*probe
	for i, vip := range vips {
		p := l.newProbeEvery(probeInterval, 1+i, vip, "eth0")
		defer p.Close()
		probes = append(probes, p)
	}
	for _, p := range probes {
		p.awaitSeen(former)
	}
	l.strike(what, former)
	var all []outcome
	for _, p := range probes {
		p.awaitOwner(l, former.name)
		gaps, overlap := p.moves()
		all = append(all, outcome{nobody: slices.Max(gaps), overlap: overlap})
	}
	l.heal(what, former)
	return all
}
