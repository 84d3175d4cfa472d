package e2e_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// newcomerInterval is the time between two new connections. It is also the resolution of the gaps.
const newcomerInterval = 2 * time.Millisecond

// idleTime is how long the processor time of idle directors is measured.
const idleTime = 20 * time.Second

// idle is not a real event: it measures the processor time of directors without one.
const idle event = "idle"

// idleTurns is how often the processor time is measured if several systems take turns.
const idleTurns = 3

// rival is a system of the native benchmark.
type rival struct {
	title  string // in the table
	binary string // of ipvs-ha
	create func(b *testing.B) *lab
}

// match is a part of the native benchmark. Its rivals take turns, so that other load on the machine hits all alike.
type match struct {
	name   string
	events []event
	rivals []rival
}

// matches returns ipvs-ha with each profile for one network, without and with a secret, and
// keepalived with three advertisement intervals.
func matches() (all []match) {
	events := []event{idle, hostLoss, sigterm, transfer, drain}
	for _, profile := range profiles {
		all = append(all, match{profile, events, versions(profile, false)}, match{profile + "_secret", events[:2], versions(profile, true)})
	}
	for _, advert := range []string{"1", "0.1", "0.01"} {
		all = append(all, match{"keepalived_" + advert, events, []rival{{"keepalived, " + advert + " s", os.Getenv("IPVS_HA_BIN"), func(b *testing.B) *lab {
			return newLab(b, advertising(advert), withoutServices)
		}}}})
	}
	return all
}

// versions returns this checkout's ipvs-ha with the chosen fence, and a release with its default one if
// IPVS_HA_OLD_BIN names its binary.
func versions(profile string, secret bool) []rival {
	version := func(title, binary, fence string) rival {
		title += ", `" + profile + "`"
		if fence != "" {
			title += ", `fence: " + fence + "`"
		}
		if secret {
			title += ", with a secret"
		}
		return rival{title, binary, func(b *testing.B) *lab {
			options := allOf{threeNodes, onlyVIPs(pairVIP), withProfile(profile), withFence(fence)}
			if secret {
				options = append(options, withSecret)
			}
			c := newLab(b, options)
			b.Setenv("IPVS_HA_BIN", binary)
			must(b, c.nodes[0].accepts())
			return c
		}}
	}
	all := []rival{version("ipvs-ha", os.Getenv("IPVS_HA_BIN"), os.Getenv("IPVS_HA_FENCE"))}
	if old := os.Getenv("IPVS_HA_OLD_BIN"); old != "" {
		all = append(all, version(releaseTitle(), old, ""))
	}
	return all
}

// releaseTitle is the name of IPVS_HA_OLD_BIN in a table.
func releaseTitle() string { return "ipvs-ha " + cmp.Or(os.Getenv("IPVS_HA_OLD"), "as released") }

// fenceKey returns the key of "vip" that chooses this fence, after a comma, or nothing for the default.
func fenceKey(fence string) string {
	if fence == "" {
		return ""
	}
	return ", fence: " + fence
}

// arena has a lab for each rival. Only one of them runs at a time.
type arena struct {
	b       *testing.B
	rivals  []rival
	systems []*lab
	running *lab
}

func newArena(b *testing.B, rivals []rival) *arena {
	a := &arena{b: b, rivals: rivals}
	for _, r := range rivals {
		l := r.create(b)
		for _, n := range l.nodes {
			l.serve(n.ns)
		}
		l.host(l.prefix+"c2", "10.9.0.51")
		a.systems = append(a.systems, l)
	}
	return a
}

// turn stops the system that runs, and starts that of rival i. A rival without others keeps running.
func (a *arena) turn(i int) *lab {
	if a.running != nil && len(a.rivals) == 1 {
		return a.running
	}
	if a.running != nil {
		l := a.running
		for _, n := range l.nodes {
			n.kill(syscall.SIGKILL)
			// The next turn must not pay for this one's fence.
			l.runIn(n.ns, os.Getenv("IPVS_HA_BIN"), "release", "--config", n.dir+".yaml")
		}
	}
	a.b.Setenv("IPVS_HA_BIN", a.rivals[i].binary)
	a.running = a.systems[i]
	a.running.start()
	time.Sleep(3 * time.Second) // after a crash, a voter helps no other leader for the longest lease of lan
	return a.running
}

// idle returns the result of idleShares for each rival, as the mean of its turns.
func (a *arena) idle() [][2]float64 {
	turns := 1
	if len(a.rivals) > 1 {
		turns = idleTurns
	}
	means := make([][2]float64, len(a.rivals))
	for range turns {
		for i := range a.rivals {
			for role, share := range idleShares(a.turn(i)) {
				means[i][role] += share / float64(turns)
			}
		}
	}
	return means
}

// suffer returns the outcomes of each rival.
func (a *arena) suffer(what event, runs int) [][]outcome {
	outcomes := make([][]outcome, len(a.rivals))
	for range runs {
		for i := range a.rivals {
			outcomes[i] = append(outcomes[i], sufferNatively(a.turn(i), what))
		}
	}
	return outcomes
}

// BenchmarkNative measures failovers and idle directors in namespaces of this machine, which needs no
// ip_vs: a server on each director answers connections to the VIP. Only one system runs at a time.
// It prints tables for docs/reference/benchmarks.md, even if a measurement fails.
func BenchmarkNative(b *testing.B) {
	netlab.RealTime(b)
	var gaps, idles, notes strings.Builder
	for _, m := range matches() {
		b.Run(m.name, func(b *testing.B) {
			a := newArena(b, m.rivals)
			for _, what := range m.events {
				var outcomes [][]outcome
				var shares [][2]float64
				b.Run(string(what), func(b *testing.B) { // its metrics are those of the first rival
					b.ReportMetric(0, "ns/op")
					if what == idle {
						if b.N == 1 { // the number of runs does not matter
							shares = a.idle()
							recordIdle(a.turn(0))
						}
						b.ReportMetric(shares[0][0], "active-%")
						b.ReportMetric(shares[0][1], "standby-%")
						return
					}
					outcomes = a.suffer(what, b.N) // discards the warm-up
					median, worst := gapsOf(outcomes[0])
					b.ReportMetric(median.Seconds()*1000, "median-ms")
					b.ReportMetric(worst.Seconds()*1000, "worst-ms")
				})
				for i, s := range shares {
					fmt.Fprintf(&idles, "| %s | %.2f %% | %.2f %% |\n", m.rivals[i].title, s[0], s[1])
				}
				for i, o := range outcomes {
					gaps.WriteString(nativeRow(what, m.rivals[i].title, o))
					if what == hostLoss {
						notes.WriteString(course(m.rivals[i].title, o))
					}
				}
				if b.Failed() {
					break
				}
			}
		})
	}
	printHeading(b)
	if gaps.Len() > 0 {
		fmt.Printf("| event | system | runs | gap: median | 95 %% | worst | unserved | two |\n|---|---|---|---|---|---|---|---|\n%s\n%s\n", &gaps, &notes)
	}
	if idles.Len() > 0 {
		fmt.Printf("| idle | active | standby |\n|---|---|---|\n%s\n", &idles)
	}
}

// sufferNatively measures the gap between new connections, and the packets that two directors
// accepted until the event was healed and the system was whole again.
func sufferNatively(l *lab, what event) (o outcome) {
	l.awaitReady()
	l.awaitShortLease()
	p := l.newProbe("10.9.0.100")
	defer p.Close()
	come := l.newcomers(l.prefix+"c2", newcomerInterval, netip.MustParseAddrPort("10.9.0.100:80"))
	defer come.close()
	former := l.owner()
	p.awaitSeen(former)
	come.awaitServed(l, time.Now())

	struck := time.Now()
	l.strike(what, former)
	p.awaitTaken(l, former.name, struck)
	served := come.awaitServed(l, time.Now())
	o.gap, o.inVain = come.gap(struck, served)
	come.close() // waits for the answers to all
	o.unserved = len(come.unserved(struck, served))
	if what == hostLoss {
		o.marks = marksOf(l, former, p.last(former.name))
	}
	l.heal(what, former)
	l.awaitReady()
	_, o.overlap = p.moves()
	return o
}

// awaitReady waits until the lab is whole, and every director of a cluster can take over.
func (l *lab) awaitReady() {
	l.t.Helper()
	l.awaitWhole()
	if l.keepalived == nil {
		for _, n := range l.nodes {
			l.awaitEligible(n, "")
		}
	}
}

// nativeRow returns a line of the table.
func nativeRow(what event, title string, outcomes []outcome) string {
	var gaps []time.Duration
	var unserved []int
	overlap := 0
	for _, o := range outcomes {
		gaps = append(gaps, o.gap)
		unserved = append(unserved, o.unserved)
		overlap += o.overlap
	}
	median, worst := middle(gaps)
	slices.Sort(unserved)
	return fmt.Sprintf("| %s | %s | %d | %d ms | %d ms | %d ms | %d | %d |\n", what, title, len(outcomes),
		median.Milliseconds(), percentile(gaps, 0.95).Milliseconds(), worst.Milliseconds(), unserved[len(unserved)/2], overlap)
}

// idleShares returns the processor time of the active director and the mean of the standbys, in per
// cent of one processor, while nothing happens.
func idleShares(l *lab) (shares [2]float64) {
	l.awaitReady()
	l.awaitShortLease()
	owner := l.owner()
	before := map[*node]time.Duration{}
	began := time.Now()
	for _, n := range l.nodes {
		before[n] = n.processorTime()
	}
	time.Sleep(idleTime)
	passed := time.Since(began)
	for _, n := range l.nodes {
		share := 100 * float64(n.processorTime()-before[n]) / float64(passed)
		if n == owner {
			shares[0] = share
		} else {
			shares[1] += share / float64(len(l.nodes)-1)
		}
	}
	return shares
}

// recordIdle writes profiles of the active director and of one standby, if IPVS_HA_PERF names a
// directory for them: perf report -i DIRECTORY/active.perf
func recordIdle(l *lab) {
	directory := os.Getenv("IPVS_HA_PERF")
	if directory == "" {
		return
	}
	l.awaitReady()
	owner := l.owner()
	for name, n := range map[string]*node{"active": owner, "standby": l.others(owner)[0]} {
		l.run("perf", "record", "--quiet", "--call-graph", "fp", "--freq", "1999", "--output", directory+"/"+name+".perf",
			"--pid", strconv.Itoa(n.cmd.Process.Pid), "--", "sleep", strconv.Itoa(int(idleTime.Seconds())))
	}
}

// processorTime returns the processor time that the director's processes have used.
func (n *node) processorTime() (sum time.Duration) {
	n.lab.t.Helper()
	pids := map[int]bool{n.cmd.Process.Pid: true}
	for _, f := range n.pidFiles() { // keepalived has several processes
		if text, err := os.ReadFile(f); err == nil {
			if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
				pids[pid] = true
			}
		}
	}
	for pid := range pids {
		var used unix.Timespec
		if err := unix.ClockGettime(int32(^pid<<3|2), &used); err != nil { // CPUCLOCK_SCHED, see clock_getcpuclockid(3)
			n.lab.t.Fatalf("processor time of %s, process %d: %v", n.name, pid, err)
		}
		sum += time.Duration(used.Nano()) + childrenTime(n.lab.t, pid)
	}
	return sum
}

// childrenTime returns the processor time of a process's children that have ended, such as keepalived's scripts.
func childrenTime(t testing.TB, pid int) (sum time.Duration) {
	t.Helper()
	const tick = 10 * time.Millisecond
	_, afterName, _ := strings.Cut(fileText(t, fmt.Sprintf("/proc/%d/stat", pid)), ") ")
	// These fields are cutime and cstime; see proc_pid_stat(5).
	for _, field := range strings.Fields(afterName)[13:15] {
		ticks, err := strconv.Atoi(field)
		must(t, err)
		sum += time.Duration(ticks) * tick
	}
	return sum
}
