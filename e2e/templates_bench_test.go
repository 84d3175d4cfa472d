package e2e_test

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// BenchmarkTemplates counts the instructions of a pair's agents for persistent clients, before and after a move. It prints
// a table for docs/reference/measurements.md.
func BenchmarkTemplates(b *testing.B) {
	if os.Getenv("IPVS_HA_GUEST") == "" || os.Getenv("IPVS_HA_PACE") != "0" {
		b.Skip("needs the guest whose clock counts instructions: make bench-templates")
	}
	rows := ""
	for _, c := range []struct {
		clients     int
		persistence string
	}{{10_000, "none"}, {10_000, "50s"}, {100_000, "50s"}} {
		for _, build := range [][2]string{{"old", os.Getenv("IPVS_HA_OLD_BIN")}, {"new", os.Getenv("IPVS_HA_BIN")}} {
			if build[1] == "" {
				continue
			}
			b.Run(fmt.Sprint(c.clients, " ", c.persistence, " ", build[0]), func(b *testing.B) {
				row := fmt.Sprintf("| %d | %s | %s | %s |\n", c.clients, c.persistence, build[0], benchTemplates(b, build[1], c.clients, c.persistence))
				b.Log(row)
				rows += row
			})
		}
	}
	printHeading(b)
	fmt.Print("Millions of instructions a second.\n\n",
		"| clients | persistence | build | before: active | standby | after: active | standby | templates left |\n|---|---|---|---|---|---|---|---|\n", rows, "\n")
}

func benchTemplates(b *testing.B, program string, clients int, persistence string) string {
	const together, settle, window = 100, 15 * time.Second, 90 * time.Second
	slacken(b)
	l := newLab(b, aPair, withVIPs, urgent, withSecret, slowly, playedHosts, eachNode(func(n *node) {
		n.program = program
		n.lab.runIn(n.ns, "ip", "route", "add", "11.0.0.0/8", "dev", "eth0")
	}))
	table := playedTable("droute")
	if persistence != "none" {
		table = strings.Replace(table, "scheduler: rr,", "scheduler: rr, persistence: {timeout: "+persistence+"},", 1)
	}
	first := l.startWith(table)
	second := l.others(first)[0]
	l.awaitWarm(second)
	p := l.newPlayer(b, first, "droute")
	for p.opened < clients {
		batch := make([]played, together)
		for i := range batch {
			batch[i].client = netip.AddrPortFrom(netip.AddrFrom4([4]byte{11, byte(p.opened >> 16), byte(p.opened >> 8), byte(p.opened)}), 4000)
			p.opened++
		}
		p.play(batch, playedSegment{flags: tcpSYN}, playedSegment{false, tcpACK, 1, 1, 0})
		time.Sleep(10 * time.Millisecond)
	}
	measure := func(active, standby *node) string {
		time.Sleep(settle)
		a, s := active.processorTime(), standby.processorTime()
		time.Sleep(window)
		rate := func(used time.Duration) float64 { return float64(used) / 1e6 / window.Seconds() }
		return fmt.Sprintf("%.1f | %.1f", rate(active.processorTime()-a), rate(standby.processorTime()-s))
	}
	before := measure(first, second)
	p.check(second)
	second.mustHA("transfer", second.name)
	after := measure(second, first)
	servers, err := second.kernel().Destinations(b.Context(), ipvs.ServiceAt(ipvs.TCP, floodService))
	must(b, err)
	return fmt.Sprintf("%s | %s | %d", before, after, servers[0].PersistentConnections)
}
