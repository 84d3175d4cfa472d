package e2e_test

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// BenchmarkMeasuring compares what a pair costs with and without the measurement of clients. It prints a table for
// docs/reference/measurements.md.
func BenchmarkMeasuring(b *testing.B) {
	if os.Getenv("IPVS_HA_GUEST") == "" || os.Getenv("IPVS_HA_PACE") != "0" {
		b.Skip("needs the guest whose clock counts instructions: make bench-measuring")
	}

	rows := ""
	for _, build := range [][2]string{{"old", os.Getenv("IPVS_HA_OLD_BIN")}, {"new", os.Getenv("IPVS_HA_BIN")}} {
		if build[1] == "" {
			continue
		}
		b.Run(build[0], func(b *testing.B) {
			rows += fmt.Sprintf("| %s | %s |\n", build[0], strings.Join(benchMeasuring(b, build[1]), " | "))
		})
	}

	printHeading(b)
	fmt.Print("| build | idle pair: wake-ups a second | million instructions a second | busy owner: instructions for a packet |",
		" MiB of its agent: idle | 1,000 ports | flood |\n|---|---|---|---|---|---|---|\n", rows, "\n")
}

func benchMeasuring(b *testing.B, program string) []string {
	const (
		// The busy time has whole cycles of looking and resting.
		idleTime, busyTime, fillTime = 2 * time.Minute, 36 * time.Second, 24 * time.Second
		together, ports              = 12, 1000
		step                         = 4 * time.Millisecond
	)
	time.Sleep(2 * time.Second) // see loneForwarder
	slacken(b)
	l := newLab(b, aPair, withVIPs, urgent, withSecret, playedHosts, withProgram(program), eachNode(func(n *node) {
		n.lab.runIn(n.ns, "ip", "route", "add", "11.0.0.0/8", "dev", "eth0")
	}))
	l.run("nft", "add table netdev guest; delete table netdev guest") // see sendersShare
	share := l.playersShare(b, "droute", together)
	table := fmt.Sprintf("services: [{service: 'tcp://%s', destinations: [%s]}]\n", floodService, playedServer(0))
	owner := l.startWith(table)
	standby := l.others(owner)[0]
	l.awaitWarm(standby)
	memory := func() string {
		return fmt.Sprintf("%.1f", mebibytes(b, fmt.Sprintf("/proc/%d/status", owner.cmd.Process.Pid), "RssAnon:"))
	}

	time.Sleep(time.Minute) // what the agents need only at their start must not count
	woken, used := owner.wakeUps()+standby.wakeUps(), owner.processorTime()+standby.processorTime()
	time.Sleep(idleTime)
	woken = owner.wakeUps() + standby.wakeUps() - woken
	used = owner.processorTime() + standby.processorTime() - used
	cells := []string{fmt.Sprintf("%.1f", float64(woken)/idleTime.Seconds()), fmt.Sprintf("%.2f", float64(used)/1e6/idleTime.Seconds())}
	idleMemory := memory()

	// Each client of a load has an address of its own.
	p, count := l.newPlayer(b, owner, "droute"), 0
	load := func(length, step time.Duration, ports int, play func([]played)) {
		for began, i := time.Now(), time.Duration(1); time.Since(began) < length; i++ {
			batch := make([]played, together)
			for j := range batch {
				count++
				batch[j].client = netip.AddrPortFrom(netip.AddrFrom4([4]byte{11, byte(count >> 16), byte(count >> 8), byte(count)}), 4000)
				batch[j].portOffset = uint16(count % ports)
			}
			play(batch)
			time.Sleep(time.Until(began.Add(i * step)))
		}
	}
	connect := func(batch []played) {
		p.play(batch, playedSegment{flags: tcpSYN}, playedSegment{false, tcpACK, 1, 1, 0})
		p.finish(batch)
	}

	load(12*time.Second, step, 1, connect)
	first, frames, spent := count, p.frames, p.spent+owner.processorTime()
	load(busyTime, step, 1, connect)
	spent = p.spent + owner.processorTime() - spent - time.Duration(count-first)*share
	b.Logf("%.0f packets a second", float64(p.frames-frames)/busyTime.Seconds())
	cells = append(cells, fmt.Sprint(int(spent)/(p.frames-frames)), idleMemory)

	// These loads are too light for a rest.
	wide := fmt.Sprintf("services: [{service: 'tcp://%s-%d', destinations: [%s]}]\n", floodService, floodService.Port()+ports-1, playedServer(0).Addr())
	l.mustTake(wide)
	load(fillTime, 3*step, ports, connect)
	cells = append(cells, memory())
	if program != os.Getenv("IPVS_HA_OLD_BIN") {
		owner.awaitPorts(api.ClientsServed, floodService) // an agent that measures nothing would be cheap
	}
	load(fillTime, step, ports, func(batch []played) { p.play(batch, playedSegment{flags: tcpSYN}) })
	return append(cells, memory())
}

// wakeUps returns how often the threads of the agent have gone to sleep.
func (n *node) wakeUps() (sum int) {
	n.lab.t.Helper()
	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", n.cmd.Process.Pid))
	must(n.lab.t, err)

	for _, file := range files {
		_, rest, _ := strings.Cut(fileText(n.lab.t, file), "\nvoluntary_ctxt_switches:")
		var count int
		_, err := fmt.Sscan(rest, &count)
		must(n.lab.t, err)
		sum += count
	}
	return sum
}
