package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// These work for a connection, and are the columns of BenchmarkConnections.
const (
	activeKernel = iota
	activeAgent
	standbyKernel
	standbyAgent
	workers
)

// BenchmarkConnections counts the instructions that both directors of a pair execute for a short TCP connection. It prints a
// table for docs/reference/measurements.md.
func BenchmarkConnections(b *testing.B) {
	if os.Getenv("IPVS_HA_GUEST") == "" || os.Getenv("IPVS_HA_PACE") != "0" {
		b.Skip("needs the guest whose clock counts instructions: make bench-connections")
	}
	rows := ""
	for _, c := range []struct {
		method, sync string
		rate         int
	}{ // the kernel comes first, for the reason that packetVariants gives
		{"droute", "kernel", 5000},
		{"masq", "kernel", 5000},
		{"droute", "ipvs-ha", 5000},
		{"masq", "ipvs-ha", 5000},
		{"snat", "ipvs-ha", 1000},
	} {
		b.Run(c.method+" "+c.sync, func(b *testing.B) {
			least, mean := benchConnections(b, c.method, c.sync != "kernel", c.rate)
			rows += fmt.Sprintf("| `%s` | %s | %d |", c.method, c.sync, c.rate)
			for w := range workers {
				rows += fmt.Sprintf(" %d (%d) |", least[w], mean[w])
			}
			rows += "\n"
			if least[activeAgent] > 100_000 || least[standbyAgent] > 60_000 {
				missed(b, "the active agent may need 100,000 instructions, and the standby's 60,000")
			}
		})
	}
	if rows == "" {
		b.Fatal("nothing was measured: PART is droute, masq, snat, kernel or ipvs-ha")
	}
	printHeading(b)
	fmt.Print("Instructions for a connection in the cheapest second, and in brackets the mean of all, which may include comparisons and the loading of their BPF program.\n\n",
		"| method | sync | connections a second | active: kernel | agent | standby: kernel | agent |\n|---|---|---|---|---|---|---|\n", rows, "\n")
}

func benchConnections(b *testing.B, method string, agents bool, rate int) (least, mean [workers]time.Duration) {
	const (
		seconds  = 6
		steps    = 250 // in a second
		lifetime = 12  // steps; in a shorter time, the agent would send one record for the opening and the closing
	)
	time.Sleep(2 * time.Second) // see loneForwarder
	slacken(b)
	l := newLab(b, aPair, withVIPs, urgent, withSecret, slowly, playedHosts)
	l.run("nft", "add table netdev guest; delete table netdev guest") // see sendersShare
	active, standby := l.nodes[0], l.nodes[1]
	share := l.playersShare(b, method, rate/steps)
	if agents {
		active = l.startWith(playedTable(method))
		standby = l.others(active)[0]
		l.awaitWarm(standby)
		l.awaitPaths(active, "cluster")
		time.Sleep(5 * time.Second) // what the agent needs only while it takes over must not count
	} else {
		startKernelSync(active, standby, method)
	}

	p, open := l.newPlayer(b, active, method), [][]played{}
	master, backup := kernelThreads(b, "ipvs-m:", "ksoftirqd/"), kernelThreads(b, "ipvs-b:")
	read := func() (used [workers]time.Duration) {
		used[activeKernel], used[standbyKernel] = p.spent-time.Duration(p.opened)*share+master(), backup()
		if agents {
			used[activeAgent], used[standbyAgent] = active.processorTime(), standby.processorTime()
		}
		return used
	}
	measure := func(second func()) (each [workers][]time.Duration, sum [workers]time.Duration) {
		for range seconds {
			before := read()
			second()
			for w, after := range read() {
				each[w], sum[w] = append(each[w], after-before[w]), sum[w]+after-before[w]
			}
		}
		return each, sum
	}
	load := func() {
		began := time.Now()
		for step := range time.Duration(steps) {
			if open = append(open, p.open(rate/steps)); len(open) > lifetime {
				p.finish(open[0])
				open = open[1:]
			}
			time.Sleep(time.Until(began.Add((step + 1) * time.Second / steps)))
		}
	}
	idle, _ := measure(func() { time.Sleep(time.Second / 2) }) // few whole seconds are free of comparisons
	load()
	busy, busySum := measure(load)
	b.Logf("half seconds when idle: %v\nseconds under load: %v", idle, busy)
	for _, last := range open { // by default, the kernel syncs no connection that has had only its handshake
		p.finish(last)
	}
	p.check(standby)
	for w := range workers {
		rest := 2 * slices.Min(idle[w])
		least[w], mean[w] = (slices.Min(busy[w])-rest)/time.Duration(rate), (busySum[w]/seconds-rest)/time.Duration(rate)
	}
	return least, mean
}

// playersShare is like sendersShare, for a connection among that many that are played together.
func (l *lab) playersShare(b *testing.B, method string, together int) time.Duration {
	p := l.newPlayer(b, l.nodes[0], strings.Replace(method, "snat", "masq", 1))
	p.to[5] ^= 1
	var times []time.Duration
	for range bursts {
		p.spent = 0
		p.finish(p.open(together))
		times = append(times, p.spent)
		time.Sleep(time.Millisecond)
	}
	return percentile(times, 0.5) / time.Duration(together)
}

// startKernelSync leaves in two kernels what keepalived would.
func startKernelSync(active, standby *node, method string) {
	active.lab.net().Address(active.ns, "eth0", floodService.Addr().String()+"/32")
	for daemon, n := range map[string]*node{"master": active, "backup": standby} {
		n.ipvsadm("-A", "-t", floodService.String(), "-s", "rr")
		n.ipvsadm("-a", "-t", floodService.String(), "-r", playedServer(0).String(), map[string]string{"droute": "-g", "masq": "-m"}[method])
		n.ipvsadm("--start-daemon", daemon, "--mcast-interface", "eth0")
		n.awaitDaemons(daemon)
	}
}

// kernelThreads returns a clock of the processor time of the threads whose names have one of these beginnings.
func kernelThreads(b *testing.B, names ...string) func() time.Duration {
	files, err := filepath.Glob("/proc/[0-9]*/comm")
	must(b, err)
	files = slices.DeleteFunc(files, func(file string) bool {
		name, _ := os.ReadFile(file) // the process may have ended
		return !slices.ContainsFunc(names, func(n string) bool { return strings.HasPrefix(string(name), n) })
	})
	if len(files) < len(names) {
		b.Fatalf("of the threads %q, there are only %q", names, files)
	}
	return func() (sum time.Duration) {
		for _, file := range files {
			var used time.Duration
			_, err := fmt.Sscan(fileText(b, filepath.Dir(file)+"/schedstat"), &used)
			must(b, err)
			sum += used
		}
		return sum
	}
}

// check fails unless each frame has left the director, and the standby has each connection: work that is left out is cheap.
func (p *player) check(standby *node) {
	l, k := standby.lab, standby.kernel()
	l.awaitWithin(10*time.Second, "complete work", func() error {
		var forwarded, copies int
		l.net().Change(p.director.ns, "out", func(link netlink.Link) error {
			forwarded = int(link.Attrs().Statistics.TxPackets)
			return nil
		})
		destinations, err := k.Destinations(p.b.Context(), ipvs.ServiceAt(ipvs.TCP, floodService))
		must(p.b, err)
		for _, d := range destinations {
			copies += int(d.ActiveConnections + d.InactiveConnections)
		}
		if p.method == "snat" {
			copies = min(copies, standby.tracked())
		}
		return unless(forwarded >= p.frames && copies == p.opened, "%d of %d frames forwarded, %d of %d connections copied", forwarded, p.frames, copies, p.opened)
	})
}
