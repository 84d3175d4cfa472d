package e2e_test

import (
	"encoding/binary"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// maxDelay is the longest time in which a standby should learn a connection.
const maxDelay = 150 * time.Millisecond

// A syncCase is a way to run connection sync.
type syncCase struct {
	name      string
	settings  string // in the table
	transport string // that the active director must report; empty = no promise is checked
	option    option
}

var syncCases = []syncCase{
	{"multicast", "", "multicast", allOf{}},
	{"multicast dropped", "", "cluster", feature{stage: tuning, build: func(l *lab) { l.t.Cleanup(l.dropMulticast()) }}},
	{"no settings", "", "cluster", withoutSyncKey},
	{"not prompt", plainMulticast, "", allOf{}},
}

func (c syncCase) start(b *testing.B, f formation) (s *lab, active *node) {
	slacken(b)
	s = newLab(b, f, owning(youngTable+c.settings), youngServers, c.option)
	s.start()
	if active = s.awaitSynced(); c.transport != "" {
		s.awaitPaths(active, c.transport)
	}
	return s, active
}

// BenchmarkSync measures connection sync, and prints a table for docs/reference/measurements.md. It fails if a promised
// connection is lost, or an agent keeps its memory.
func BenchmarkSync(b *testing.B) {
	timed(b)
	var f figureTable
	defer f.print(b, "sync")
	b.Run("loss", func(b *testing.B) { benchLoss(b, &f) })
	b.Run("delay", func(b *testing.B) {
		for _, c := range syncCases {
			b.Run(c.name, func(b *testing.B) { benchDelay(b, &f, c) })
		}
	})
	b.Run("cpu", func(b *testing.B) { benchSyncCPU(b, &f) })
	b.Run("burst", func(b *testing.B) { benchBurst(b, &f) })
	b.Run("idle", func(b *testing.B) {
		eachBuild(b, false, func(b *testing.B, name string, programs option) {
			b.Run("no settings", func(b *testing.B) { benchIdle(b, &f, name+", no settings", allOf{programs, withoutSyncKey}) })
			b.Run("multicast", func(b *testing.B) { benchIdle(b, &f, name+", multicast", programs) })
		})
	})
	b.Run("first", func(b *testing.B) {
		eachBuild(b, true, func(b *testing.B, name string, programs option) { benchFirst(b, &f, name, programs) })
	})
}

// eachBuild runs a benchmark for this checkout and, if there is one, for the release. mixed adds a pair of both.
func eachBuild(b *testing.B, mixed bool, run func(b *testing.B, name string, programs option)) {
	each := func(name string, programs option) { b.Run(name, func(b *testing.B) { run(b, name, programs) }) }
	each("new", allOf{})
	old := os.Getenv("IPVS_HA_OLD_BIN")
	if old == "" {
		return
	}
	each("old", withProgram(old))
	if mixed {
		each("mixed", eachNode(func(n *node) {
			if n.name == "d1" {
				n.program = old
			}
		}))
	}
}

// benchIdle measures an idle pair with a VIP, and then with a service too.
func benchIdle(b *testing.B, f *figureTable, name string, options option) {
	const (
		settle = 15 * time.Second
		rest   = 2 * time.Minute // an idle Go program collects garbage once in that time
	)
	s := newLab(b, aPair, withVIPs, urgent, withSecret, options)
	s.startAll()
	s.mustTake(tableOfVIPs(pairVIP))
	s.await("an owner", func() error { return unless(s.owner() != nil, "there is none") })
	active, since := s.owner(), time.Now()
	nodes := []*node{active, s.others(active)[0]}
	measure := func() (millions [2]float64) {
		s.awaitShortLease()
		time.Sleep(settle)
		began, before := time.Now(), [2]time.Duration{nodes[0].processorTime(), nodes[1].processorTime()}
		time.Sleep(rest)
		for i, n := range nodes {
			millions[i] = 1000 * float64(n.processorTime()-before[i]) / float64(time.Since(began))
		}
		return millions
	}
	bare := measure()
	active.mustHA("service", "add", "tcp://"+pairVIP+":80", "--server", "10.9.0.21,10.9.0.22")
	s.awaitWarm(nodes[1])
	serving := measure()
	s.checkStayedActive(active, since)
	for i, role := range []string{"active", "standby"} {
		f.add(b, "million instructions a second, idle "+role, name, "%.1f with a VIP, %.1f with a service: %.2f times", bare[i], serving[i], serving[i]/bare[i])
	}
}

// benchFirst measures the delay of connections that each follow a silence, before and after a move.
func benchFirst(b *testing.B, f *figureTable, name string, programs option) {
	const count, silence = 10, 6 * time.Second
	slacken(b)
	s := newLab(b, aPair, owning(youngTable), youngServers, withSecret, withoutSyncKey, programs)
	s.start()
	for range 2 {
		active := s.awaitSynced()
		standby := s.others(active)[0]
		s.awaitSame()
		var all []time.Duration
		for i := range count {
			time.Sleep(silence + time.Duration(i)*500*time.Millisecond)
			all = append(all, s.delays(10, 1, standby)...)
		}
		f.add(b, "delay after a silence, from "+active.name, name, "median %s, worst %s", milliseconds(percentile(all, 0.5)), milliseconds(slices.Max(all)))
		if slices.Max(all) > maxDelay {
			missed(b, "the worst delay after a silence is over %v", maxDelay)
		}
		active.mustHA("transfer", standby.name, "--timeout", "1m")
	}
}

func benchLoss(b *testing.B, f *figureTable) {
	losses := runs(b)
	measure := func(b *testing.B, s *lab, name string, promised bool) {
		for _, rate := range []int{2, 50} {
			var sum share
			for range losses {
				s.opened++ // the youngest connection has each family in turn
				if why := s.loseActive(rate, &sum); why != nil && promised {
					s.logs()
					b.Error(why)
				}
			}
			f.add(b, fmt.Sprintf("survivors at %d connections/s", rate), name, "%v", sum)
		}
	}
	for _, c := range syncCases {
		for _, size := range []string{"three", "pair"} {
			if name := size + " " + c.name; size == "three" || c.transport != "" {
				b.Run(name, func(b *testing.B) {
					s, _ := c.start(b, map[string]formation{"three": threeNodes, "pair": aPair}[size])
					measure(b, s, name, c.transport != "")
				})
			}
		}
	}
	b.Run("keepalived", func(b *testing.B) {
		s := newLab(b, keepalivedPair, routed, youngServers)
		k := s.keepalived
		k.more = pairVIP6 + "/128\n"
		k.services += virtualServer(pairVIP6, "rr", 6, "connect_timeout 3", "2001:db8::21", "2001:db8::22")
		k.start()
		measure(b, s, "keepalived", false)
	})
}

func benchDelay(b *testing.B, f *figureTable, c syncCase) {
	s, active := c.start(b, threeNodes)
	for _, load := range []struct{ rate, count int }{{2, 30}, {50, 300}} {
		s.awaitSame()
		all := s.delays(load.rate, load.count, s.others(active)...)
		status, err := active.sees(active)
		must(b, err)
		var own []int64
		for _, p := range status.SyncPaths {
			own = append(own, p.DelayMS)
		}
		f.add(b, fmt.Sprintf("delay at %d connections/s", load.rate), c.name, "median %s, worst %s; the agent reports %v ms",
			milliseconds(percentile(all, 0.5)), milliseconds(slices.Max(all)), own)
		if c.transport != "" && slices.Max(all) > maxDelay {
			missed(b, "the worst delay at %d connections/s is over %v", load.rate, maxDelay)
		}
	}
	if c.transport == "multicast" {
		s.awaitSame()
		defer s.dropMulticast()()
		worst := slices.Max(s.delays(50, 200, s.others(active)...))
		f.add(b, "delay when the network begins to drop multicast", c.name, "worst %s", milliseconds(worst))
	}
}

// floodTable has a service whose packets leave the directors by a dummy interface.
const floodTable = youngTable + `
  - service: tcp://10.9.0.100:81
    scheduler: rr
    destinations: [{address: "10.10.0.21:81"}]
`

var floodService = netip.MustParseAddrPort("10.9.0.100:81")

// addExit adds that interface.
func (n *node) addExit() {
	n.lab.runIn(n.ns, "ip", "link", "add", "out", "type", "dummy")
	n.lab.net().Change(n.ns, "out", netlink.LinkSetUp)
	n.lab.net().Address(n.ns, "out", "10.10.0.1/24")
}

// startFlood starts directors with a secret, and returns a sender to the active one.
func startFlood(b *testing.B, profile, settings string) (*lab, *sender) {
	s := newLab(b, threeNodes, owning(youngTable), youngServers, withProfile(profile), withSecret, eachNode((*node).addExit))
	s.start()
	s.owner().mustApply(floodTable+settings, "apply", "-f", "-", "--wait", "all")
	return s, s.newSender(s.awaitSynced())
}

const tcpSYN, tcpRST, tcpACK = 0x02, 0x04, 0x10

// segments sends floodService a segment with each of the flags, from the client with this number.
func (s *sender) segments(client int, flags ...byte) {
	const ports = 50_000
	ip := []byte{0x45, 0, 0, 40, 0, 0, 0x40, 0, 64, unix.IPPROTO_TCP, 0, 0, 10, 8, 0, byte(client / ports), 10, 9, 0, 100}
	binary.BigEndian.PutUint16(ip[10:], netlab.Checksum(ip))
	tcp := make([]byte, 20) // with direct routing, a director does not look at the checksum
	binary.BigEndian.PutUint16(tcp, uint16(10_000+client%ports))
	binary.BigEndian.PutUint16(tcp[2:], floodService.Port())
	for _, f := range flags {
		tcp[12], tcp[13] = 5<<4, f
		if _, err := unix.Write(s.socket, slices.Concat([]byte(s.to), []byte{2, 0, 0, 0, 0, 50, 0x08, 0x00}, ip, tcp)); err != nil {
			s.director.lab.t.Fatal(err)
		}
	}
}

// churn opens and resets rate connections a second. They reuse 1,000 clients, so that comparisons stay cheap.
func (s *sender) churn(rate int, lasts time.Duration) {
	const every = 10 * time.Millisecond
	began, client := time.Now(), 0
	for at := time.Duration(0); at < lasts; at += every {
		time.Sleep(time.Until(began.Add(at)))
		for range rate / int(time.Second/every) {
			s.segments(client%1000, tcpSYN, tcpACK, tcpRST)
			client++
		}
	}
}

// busyShare returns the share of the guest's only processor that all hosts, kernel included, use during do.
func busyShare(b *testing.B, do func()) float64 {
	began, before := time.Now(), tasksTime(b)
	do()
	return float64(tasksTime(b)-before) / float64(time.Since(began))
}

// tasksTime returns for how long tasks have run on the guest's only processor. /proc/stat has only hundredths of a second.
func tasksTime(b *testing.B) time.Duration {
	_, line, _ := strings.Cut(fileText(b, "/proc/schedstat"), "\ncpu0 ")
	ns, err := strconv.ParseInt(strings.Fields(line)[6], 10, 64)
	must(b, err)
	return time.Duration(ns)
}

// benchSyncCPU measures the same directors with one setting after the other.
func benchSyncCPU(b *testing.B, f *figureTable) {
	const rate, records = 5000, 2 // connections a second; records of each: established, and closed
	s, flood := startFlood(b, "lan", plainMulticast)
	active := flood.director
	type cost struct{ idle, agent, trickle, loaded float64 }
	measure := func(settings, transport string) (c cost) {
		active.mustApply(floodTable+settings, "apply", "-f", "-", "--wait", "all")
		if transport != "" {
			s.awaitPaths(active, transport)
		}
		time.Sleep(11 * time.Second) // closed connections expire
		const rest = 15 * time.Second
		before := active.processorTime()
		c.idle = busyShare(b, func() { time.Sleep(rest) })
		c.agent = (active.processorTime() - before).Seconds() / rest.Seconds()
		c.trickle = busyShare(b, func() { flood.churn(100, 5*time.Second) })
		flood.churn(rate, time.Second)
		c.loaded = busyShare(b, func() { flood.churn(rate, 5*time.Second) })
		b.Logf("%s%+v", settings, c)
		return c
	}

	stop := s.others(active)[0].capture(active)
	flood.churn(rate, time.Second)
	sent := 0
	for _, p := range stop() {
		if p[9] == unix.IPPROTO_UDP && binary.BigEndian.Uint16(p[22:]) == 8848 {
			sent += int(p[28+4])
		}
	}
	if want := rate * records; sent < want*95/100 || sent > want*105/100 {
		b.Fatalf("%d connections have made %d records, want about %d", rate, sent, want)
	}

	since := time.Now()
	plain, prompt, stream := measure(plainMulticast, ""), measure("", "multicast"), measure("sync: {transport: cluster}\n", "cluster")
	off := measure("sync: {enabled: false}\n", "")
	s.checkStayedActive(active, since)
	each := func(c cost) float64 { return (c.loaded - c.idle - (off.loaded - off.idle)) * 1e6 / (rate * records) }
	f.add(b, "CPU for a record, all hosts", "not prompt", "%.1f µs", each(plain))
	for i, c := range []cost{prompt, stream} {
		name := []string{"multicast", "cluster"}[i]
		f.add(b, "CPU for a record, all hosts", name, "%.1f µs, %.2f times as much", each(c), each(c)/each(plain))
		f.add(b, "more idle CPU than when not prompt", name, "all three hosts %.2f %%, the active director's agent %.2f %%", 100*(c.idle-plain.idle), 100*(c.agent-plain.agent))
		f.add(b, "the same at 100 connections/s", name, "all three hosts %.2f %%", 100*(c.trickle-plain.trickle))
		if each(c) > 2.5*each(plain) {
			missed(b, "%s: a record costs more than 2.5 times as much as by plain multicast", name)
		}
		if c.agent-plain.agent > 0.01 {
			missed(b, "%s: an idle director spends over 1 %% of a CPU", name)
		}
	}
}

// benchBurst opens many connections, and then again while one standby is frozen. The sender and the three hosts
// fill their only processor, and stall each other for longer than a lease of the profile lan.
func benchBurst(b *testing.B, f *figureTable) {
	const count, rate = 100_000, 20_000
	slacken(b)
	s, flood := startFlood(b, "wan", "sync: {transport: cluster}\ntimeouts: {tcp: 2m}\n")
	active := flood.director
	standbys := s.others(active)
	s.awaitPaths(active, "cluster")
	time.Sleep(10 * time.Second)
	memory := func() (mib []float64) {
		for _, n := range append([]*node{active}, standbys...) {
			mib = append(mib, mebibytes(b, fmt.Sprintf("/proc/%d/status", n.cmd.Process.Pid), "RssAnon:"))
		}
		return mib
	}
	// learn returns how long the nodes take from now on to have that many connections.
	learn := func(want int, nodes ...*node) string {
		began := time.Now()
		for _, n := range nodes {
			k := n.kernel()
			s.await("connections on "+n.name, func() error {
				has := established(b, k, floodService)
				return unless(has == want, "%d of %d", has, want)
			})
		}
		return milliseconds(time.Since(began))
	}
	burst := func(first int) string {
		began := time.Now()
		for i := range count {
			if i%200 == 0 {
				time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / rate)))
			}
			flood.segments(first+i, tcpSYN, tcpACK)
		}
		if has := established(b, active.kernel(), floodService); has != first+count {
			s.logs()
			b.Fatalf("the active director has accepted %d of %d connections", has, first+count)
		}
		return milliseconds(time.Since(began))
	}

	since, before := time.Now(), memory()
	took := burst(0)
	f.add(b, "100,000 connections in "+took, "cluster", "both standbys have all %s later", learn(count, standbys...))
	_ = standbys[0].cmd.Process.Signal(syscall.SIGSTOP)
	took = burst(count)
	other, peak := learn(2*count, standbys[1]), memory()
	time.Sleep(3 * time.Second)
	_ = standbys[0].cmd.Process.Signal(syscall.SIGCONT)
	f.add(b, "100,000 more in "+took+", with a frozen standby", "cluster", "the other has all %s later, the frozen one %s after it continues", other, learn(2*count, standbys[0]))
	status, err := active.sees(active)
	b.Logf("%+v, %v", status.SyncPaths, err)
	want := active.filledServers()
	for _, n := range standbys {
		if has := n.filledServers(); len(has) != 2*count || !maps.Equal(has, want) {
			b.Errorf("%s has %d connections, and they differ from the %d of %s", n.name, len(has), len(want), active.name)
		}
	}
	s.checkStayedActive(active, since)

	// Go returns memory after a collection, which an idle program starts every two minutes.
	began, after := time.Now(), memory()
	back := func() bool {
		for i := range after {
			if after[i] > before[i]+4 {
				return false
			}
		}
		return true
	}
	for ; !back() && time.Since(began) < 6*time.Minute; after = memory() {
		time.Sleep(10 * time.Second)
	}
	f.add(b, "anonymous memory of the agents, the active one first", "cluster", "%.0f MiB before, %.0f after the bursts, %.0f after %v", before, peak, after, time.Since(began).Round(time.Second))
	if !back() {
		b.Error("an agent has kept more than 4 MiB")
	}
}
