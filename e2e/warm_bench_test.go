package e2e_test

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/lab"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// BenchmarkJoin measures how long a standby with an empty kernel takes to learn all connections, compared
// with a kernel that gets the same connections in ready-made sync messages. Then it measures what a
// standby that follows costs the active director.
func BenchmarkJoin(b *testing.B) {
	count, err := strconv.Atoi(os.Getenv("IPVS_HA_CONNECTIONS"))
	if err != nil {
		b.Fatalf("IPVS_HA_CONNECTIONS: %v", err)
	}
	netlab.Hurry(b, -20) // a delayed probe would look like a gap
	var f figureTable
	w := startWarm(b)
	delete(w.d2.keys, "vip.networks") // after emptyHost, eth1 is missing
	w.d1.fill(count)
	connections := fmt.Sprintf("%d connections", count)

	var told, joined []time.Duration
	for range 5 {
		w.d2.kill(syscall.SIGTERM)
		w.d2.emptyHost()
		told = append(told, w.tellAnother(count))
		joined = append(joined, w.timeJoin(count))
	}
	f.add(b, "a kernel learns them from ready-made sync messages", connections, "%s", percentiles(told))
	f.add(b, "a standby joins and knows them", connections, "%s; %.1f times as long (at most 1.5)", percentiles(joined),
		percentile(joined, 0.5).Seconds()/percentile(told, 0.5).Seconds())

	w.checkFilled(count)
	idle := w.load()
	w.d1.mustApply(warmTable+"sync: {enabled: false}\n", "apply", "-f", "-")
	alone := w.load()
	f.add(b, "CPU of the active director's agent, without and with connection sync", connections, "%.1f %%, %.1f %% (at most 2 %% more)", 100*alone.cpu, 100*idle.cpu)
	f.add(b, "round trip through the active director, without and with connection sync", connections, "%s; %s; p99 is %.2f times as long",
		percentiles(alone.trips), percentiles(idle.trips), percentile(idle.trips, 0.99).Seconds()/percentile(alone.trips, 0.99).Seconds())
	b.ReportMetric(0, "ns/op")
	f.print(b, "table")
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

// timeJoin starts d2, whose kernel is empty. It returns the time from the start of d2's backup daemon
// until its kernel knows that many connections.
func (l *lab) timeJoin(count int) time.Duration {
	l.t.Helper()
	l.awaitIdle()
	l.d2.start()
	kernel := l.d2.watchKernel()
	defer kernel.close()
	l.await("backup daemon", func() error {
		return unless(kernel.daemons()[ipvs.Backup], "none")
	})
	began := time.Now()
	for kernel.filled() < count {
		if time.Since(began) > loading {
			l.logs()
			l.t.Fatalf("d2 knows %d of %d connections", kernel.filled(), count)
		}
		time.Sleep(20 * time.Millisecond)
	}
	return time.Since(began)
}

// A load is what the active director does in a minute.
type load struct {
	cpu   float64         // share of one processor that its agent uses
	trips []time.Duration // round trips through its kernel
}

func (l *lab) load() (sum load) {
	l.t.Helper()
	conn := l.open(l.client, "10.9.0.100:80")
	began, before := time.Now(), l.d1.processorTime()
	for time.Since(began) < time.Minute {
		sent := time.Now()
		must(l.t, conn.Ping(patience))
		sum.trips = append(sum.trips, time.Since(sent))
		time.Sleep(5 * time.Millisecond)
	}
	sum.cpu = (l.d1.processorTime() - before).Seconds() / time.Since(began).Seconds()
	return sum
}
