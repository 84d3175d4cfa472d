package e2e_test

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// BenchmarkJoin measures how long a standby with an empty kernel takes to learn all connections, and what they cost
// afterwards.
func BenchmarkJoin(b *testing.B) {
	var f figureTable
	defer f.print(b, "table")
	for text := range strings.FieldsSeq(os.Getenv("IPVS_HA_CONNECTIONS")) {
		count, err := strconv.Atoi(text)
		if err != nil || count < 1 {
			b.Fatalf("CONNECTIONS: %q is no number of connections", text)
		}
		b.Run("droute "+text, func(b *testing.B) { benchJoin(b, &f, count) })
		b.Run("snat "+text, func(b *testing.B) { benchNATJoin(b, &f, count) })
	}
}

// benchJoin compares the standby with a kernel that gets ready-made sync messages, and the active director with one without sync.
func benchJoin(b *testing.B, f *figureTable, count int) {
	netlab.Hurry(b, -20) // a delayed probe would look like a gap
	slacken(b)
	w := startWarm(b, withSecret)
	table := fmt.Sprintf("%d, `droute`", count)
	f.add(b, "a kernel learns them from ready-made sync messages", table, "%s", milliseconds(w.tellAnother(count)))
	var with, without []time.Duration
	w.measureJoin(b, f, table, func() { w.d1.fill(count) }, func(k *kernelWatch) bool { return k.filled() >= count }, func() { with = w.roundTrips(time.Minute) })
	w.checkFilled(count)
	w.d1.mustApply(warmTable+"sync: {enabled: false}\n", "apply", "-f", "-")
	f.add(b, "CPU of the agents without connection sync", table, "%s", w.agentShares(func() { without = w.roundTrips(10 * time.Second) }))
	f.add(b, "round trip through the active director (p99), without and with connection sync", table, "%v, %v", percentile(without, 0.99), percentile(with, 0.99))
}

func benchNATJoin(b *testing.B, f *figureTable, count int) {
	if most := playedServers * 48_000; count > most {
		b.Skipf("the servers have ports for %d connections", most)
	}
	slacken(b)
	l := newLab(b, lateDirector, withVIPs, withSecret, playedHosts)
	l.d1, l.d2 = l.node("d1"), l.node("d2")
	l.startEarly(playedTable("snat"))
	l.limitConntrack(1 << 20)
	time.Sleep(10 * time.Second) // the agent takes the VIP, and notices the limit
	p := l.newPlayer(b, l.d1, "snat")
	fill := func() {
		for ; p.opened < count; time.Sleep(5 * time.Millisecond) {
			p.open(min(burstSize, count-p.opened))
		}
	}
	l.measureJoin(b, f, fmt.Sprintf("%d, `snat`", count), fill, func(*kernelWatch) bool { return l.d2.tracked() >= count }, func() { time.Sleep(time.Minute) })
	p.check(l.d2)
}

// measureJoin fills the kernel of d1, starts d2, and watches both during rest.
func (l *lab) measureJoin(b *testing.B, f *figureTable, table string, fill func(), filled func(*kernelWatch) bool, rest func()) {
	agent := func(n *node, key string) float64 {
		return mebibytes(b, fmt.Sprintf("/proc/%d/status", n.cmd.Process.Pid), key)
	}
	l.awaitIdle()
	empty, slabs := agent(l.d1, "VmRSS:"), mebibytes(b, "/proc/meminfo", "Slab:")
	fill()
	l.awaitIdle()
	f.add(b, "memory of one kernel's entries", table, "%.0f MiB", mebibytes(b, "/proc/meminfo", "Slab:")-slabs)

	began, before := time.Now(), l.d1.processorTime()
	l.d2.start()
	kernel := l.d2.watchKernel()
	defer kernel.close()
	l.await("backup daemon", func() error { return unless(kernel.daemons()[ipvs.Backup], "none") })
	l.awaitWithin(loading, "connections on d2", func() error { return unless(filled(kernel), "some are missing") })
	has := time.Since(began)
	l.awaitWarm(l.d2)
	f.add(b, "from the standby's start until it has them, and until it is eligible with a proof", table, "%.1f s, %.1f s", has.Seconds(), time.Since(began).Seconds())
	f.add(b, "CPU time of the agents until then", table, "active %.1f s, standby %.1f s", (l.d1.processorTime() - before).Seconds(), l.d2.processorTime().Seconds())
	f.add(b, "CPU of the agents in the next minute, with or without a comparison", table, "%s", l.agentShares(rest))
	f.add(b, "highest resident memory of the agents", table, "active %.0f MiB, standby %.0f MiB; %.0f MiB without connections", agent(l.d1, "VmHWM:"), agent(l.d2, "VmHWM:"), empty)
}

// mebibytes returns the size that follows key in a file of /proc.
func mebibytes(b *testing.B, file, key string) float64 {
	var kib float64
	_, line, _ := strings.Cut(fileText(b, file), key)
	_, err := fmt.Sscan(line, &kib)
	must(b, err)
	return kib / 1024
}

// tellAnother returns how long a new host's kernel needs to learn that many connections from sync
// messages.
func (l *lab) tellAnother(count int) time.Duration {
	l.t.Helper()
	n := l.newNode("other", "10.9.0.19", l.prefix+"other")
	l.host(n.ns, n.address)
	defer l.net().RemoveHost(n.ns)
	l.run("sh", "-c", fmt.Sprintf("ip netns exec %s ipvsadm -Sn | ip netns exec %s ipvsadm -R", l.d1.ns, n.ns))
	l.awaitIdle()
	return n.fill(count)
}

// awaitIdle waits until the processors are mostly idle for a second. The kernel frees the connections of a
// deleted host in the background, which would slow down the next measurement.
func (l *lab) awaitIdle() {
	l.t.Helper()
	read := func() (up, idle float64) {
		if _, err := fmt.Sscan(fileText(l.t, "/proc/uptime"), &up, &idle); err != nil {
			l.t.Fatal(err)
		}
		return up, idle / float64(runtime.NumCPU())
	}
	l.await("idle processors", func() error {
		began, before := read()
		time.Sleep(time.Second)
		if now, idle := read(); idle-before < 0.7*(now-began) {
			return fmt.Errorf("idle for %.2f of %.2f s", idle-before, now-began)
		}
		return nil
	})
}

// agentShares returns the shares of one processor that the agents use during do.
func (l *lab) agentShares(do func()) string {
	began, active, standby := time.Now(), l.d1.processorTime(), l.d2.processorTime()
	do()
	percent := time.Since(began).Seconds() / 100
	return fmt.Sprintf("active %.1f %%, standby %.1f %%", (l.d1.processorTime()-active).Seconds()/percent, (l.d2.processorTime()-standby).Seconds()/percent)
}

// roundTrips measures those through the active director's kernel for that long.
func (l *lab) roundTrips(span time.Duration) (trips []time.Duration) {
	l.t.Helper()
	conn := l.open(l.client, "10.9.0.100:80")
	for began := time.Now(); time.Since(began) < span; time.Sleep(20 * time.Millisecond) {
		sent := time.Now()
		must(l.t, conn.Ping(patience))
		trips = append(trips, time.Since(sent))
	}
	return trips
}
