package agent_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// farm is a cluster in this process that runs 10,000 health checks a second. Ten real servers are the destinations
// of 1,000 services, and each service has a check of its own.
type farm struct {
	nodes   []*node
	servers []*farmServer
	doc     ipvs.Document
	applied string // the document as the API returns it
}

const farmServices = 1000

type farmServer struct {
	address  string
	listener net.Listener // nil = it refuses connections
}

func (s *farmServer) start(b *testing.B) {
	b.Helper()
	var err error
	if s.listener, err = net.Listen("tcp", s.address); err != nil {
		b.Fatal(err)
	}
	s.address = s.listener.Addr().String()
	go func(l net.Listener) { // most checks do not finish the handshake
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_ = conn.Close()
		}
	}(s.listener)
}

func (s *farmServer) stop() {
	if s.listener != nil {
		_ = s.listener.Close()
		s.listener = nil
	}
}

func newFarm(b *testing.B) *farm {
	b.Helper()
	f := &farm{}
	for i := range 10 {
		s := &farmServer{address: fmt.Sprintf("127.0.81.%d:0", 1+i)}
		s.start(b)
		b.Cleanup(s.stop)
		f.servers = append(f.servers, s)
	}
	for i := range farmServices {
		check := ipvs.Check{Name: fmt.Sprintf("c%03d", i), TCP: &ipvs.TCPCheck{}, Interval: ipvs.Duration(time.Second), Timeout: ipvs.Duration(500 * time.Millisecond)}
		f.doc.Checks = append(f.doc.Checks, check)
		address := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, byte(i >> 8), byte(i)}), 80)
		s := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, address), NoVIP: true, Scheduler: "wrr", Checks: ipvs.CheckNamesOf(check.Name)}
		for _, server := range f.servers {
			s.Destinations = append(s.Destinations, ipvs.Destination{Addr: netip.MustParseAddrPort(server.address), Forward: ipvs.Masq, Weight: 1})
		}
		f.doc.Services = append(f.doc.Services, s)
	}
	f.nodes = start(b, memkernel.New(), memkernel.New(), memkernel.New())
	if _, err := f.nodes[0].client.Write(b.Context(), api.Write{Replace: &f.doc}); err != nil {
		b.Fatal(err)
	}
	f.applied = f.table(b)
	f.awaitHealth(b, 0)
	return f
}

// table returns the operator's table as users get it.
func (f *farm) table(b *testing.B) string {
	b.Helper()
	view, err := f.nodes[1].client.Table(b.Context(), false)
	if err != nil {
		b.Fatal(err)
	}
	text, err := json.Marshal(view.Table)
	if err != nil {
		b.Fatal(err)
	}
	return string(text)
}

// awaitHealth waits until all kernels give down destinations no connections, and the rest some.
func (f *farm) awaitHealth(b *testing.B, down int) {
	b.Helper()
	await(b, fmt.Sprintf("%d servers down", down), func(ctx context.Context) error {
		report, err := f.nodes[0].client.Health(ctx, api.HealthQuery{})
		if err == nil && (report.Count.Down != down || report.Count.Up != farmServices*len(f.servers)-down) {
			err = fmt.Errorf("%+v", report.Count)
		}
		return err
	})
	for _, n := range f.nodes {
		await(b, fmt.Sprintf("%d destinations without weight in the kernel of %s", down, n.name), func(ctx context.Context) error {
			if got := f.out(b, n); got != down {
				return fmt.Errorf("%d", got)
			}
			return nil
		})
	}
}

// out returns the number of destinations that get no connections from a kernel.
func (f *farm) out(b *testing.B, n *node) (count int) {
	b.Helper()
	table, err := n.kernel.Table(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	for s := range table.Services() {
		for _, d := range s.Destinations {
			if d.Weight == 0 {
				count++
			}
		}
	}
	return count
}

// write is an operator's change to the table.
type write struct {
	at, answered time.Time
	revision     uint64
}

// writeWhile changes the table 50 times a second until work returns.
func (f *farm) writeWhile(b *testing.B, work func()) (writes []write) {
	b.Helper()
	done := make(chan struct{})
	go func() { defer close(done); work() }()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	key := f.doc.Services[0].Key
	d := f.doc.Services[0].Destinations[0]
	for weight := int32(2); ; weight++ {
		select {
		case <-done:
			d.Weight = 1
			if _, err := f.nodes[0].client.Write(b.Context(), change(key, d)); err != nil {
				b.Fatal(err)
			}
			return writes
		case <-tick.C:
		}
		d.Weight = 2 + weight%100
		w := write{at: time.Now()}
		result, err := f.nodes[0].client.Write(b.Context(), change(key, d))
		if err != nil {
			b.Errorf("a change of the table: %v", err)
			continue
		}
		w.answered, w.revision = time.Now(), result.Revision
		writes = append(writes, w)
	}
}

func change(key ipvs.ServiceKey, d ipvs.Destination) api.Write {
	return api.Write{Wait: api.WaitNone, Changes: []ipvs.Change{{Op: ipvs.SetDestination, Key: key, Destination: &d}}}
}

// reports returns the times of the log entries that are not writes. A revision is the number of an entry.
func reports(writes []write) (times []time.Time) {
	for i := 1; i < len(writes); i++ {
		for range writes[i].revision - writes[i-1].revision - 1 {
			times = append(times, writes[i].answered)
		}
	}
	return times
}

// mostInASecond returns the largest number of times within one second.
func mostInASecond(times []time.Time) (most int) {
	for i, first := range times {
		n := i
		for n < len(times) && times[n].Sub(first) < time.Second {
			n++
		}
		most = max(most, n-i)
	}
	return most
}

// delays formats how long writes took.
func delays(writes []write) string {
	var all []time.Duration
	for _, w := range writes {
		all = append(all, w.answered.Sub(w.at))
	}
	slices.Sort(all)
	if len(all) == 0 {
		return "no writes"
	}
	return fmt.Sprintf("p50 %d ms, p99 %d ms, worst %d ms", all[len(all)/2].Milliseconds(), all[len(all)*99/100].Milliseconds(), all[len(all)-1].Milliseconds())
}

func processorTime(b *testing.B) time.Duration {
	b.Helper()
	var r unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &r); err != nil {
		b.Fatal(err)
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// row prints a line of the table in docs/reference/measurements.md.
func row(what, format string, args ...any) {
	fmt.Printf("\n| %s | ipvs-ha, not in the guest | %s |\n", what, fmt.Sprintf(format, args...))
}

// BenchmarkChecks measures whole agents with 10,000 health checks a second, in the default profile. Each operation
// takes one second, so -benchtime 1m checks steadily for a minute, and then makes the servers flap for a minute.
func BenchmarkChecks(b *testing.B) {
	f := newFarm(b)
	rose := rises(b, f.nodes[0])
	b.Run("steady", f.measureSteady)
	f.measureHalfFail(b)
	f.measureEdit(b)
	b.Run("flap", f.measureFlapping)
	same := "the same"
	if f.table(b) != f.applied {
		same = "another table"
		b.Error("health checks have changed the operator's table")
	}
	row("`get` after all that (byte for byte what was applied)", "%s", same)
	row("changes of the active director in all that time (none)", "%d", rises(b, f.nodes[0])-rose)
}

// lasts waits for the duration of a benchmark, and calls each every second.
func lasts(b *testing.B, each func(second int)) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for second := 0; b.Loop(); second++ {
		each(second)
		<-tick.C
	}
	b.ReportMetric(0, "ns/op")
}

func (f *farm) measureSteady(b *testing.B) {
	used, began, out := processorTime(b), time.Now(), 0
	writes := f.writeWhile(b, func() {
		lasts(b, func(int) { out = max(out, f.out(b, f.nodes[0]), f.out(b, f.nodes[1]), f.out(b, f.nodes[2])) })
	})
	took := time.Since(began)
	row(fmt.Sprintf("10,000 checks a second for %v, and 2,000 by the standbys: healthy servers that were out (none)", took.Round(time.Second)),
		"%d; all three agents use %.2f of a processor; 50 changes of the table a second take %s", out, (processorTime(b)-used).Seconds()/took.Seconds(), delays(writes))
}

// measureHalfFail kills five of the ten servers.
func (f *farm) measureHalfFail(b *testing.B) {
	half := f.servers[:len(f.servers)/2]
	var everywhere time.Duration
	writes := f.writeWhile(b, func() {
		began := time.Now()
		for _, s := range half {
			s.stop()
		}
		f.awaitHealth(b, farmServices*len(half))
		everywhere = time.Since(began)
	})
	times := reports(writes)
	first := 0
	for _, at := range times {
		if at.Sub(times[0]) < time.Second {
			first++
		}
	}
	row("5,000 servers fail at once: log entries in the first second (at most 2)", "%d; all three kernels have the change after %d ms", first, everywhere.Milliseconds())
	row("the same: changes of the table meanwhile (at most 100 ms slower)", "%s", delays(writes))
	for _, s := range half {
		s.start(b)
	}
	f.awaitHealth(b, 0)
}

// measureEdit changes a check so that every server fails it.
func (f *farm) measureEdit(b *testing.B) {
	set := func(checks ipvs.Checks) {
		b.Helper()
		if _, err := f.nodes[0].client.Write(b.Context(), api.Write{Changes: []ipvs.Change{{Op: ipvs.SetChecks, Checks: &checks}}}); err != nil {
			b.Fatal(err)
		}
	}
	wrong := slices.Clone(f.doc.Checks)
	wrong[7].Port = 1
	set(wrong)
	why := ""
	await(b, "word of the check", func(ctx context.Context) error {
		report, err := f.nodes[0].client.Health(ctx, api.HealthQuery{})
		if why = strings.Join(report.Warnings, "; "); err == nil && !strings.Contains(why, "(10 of 10: ") {
			err = fmt.Errorf("warnings %q", why)
		}
		return err
	})
	out := 0
	for range 30 { // for longer than a server needs to fail
		out = max(out, f.out(b, f.nodes[0]))
		time.Sleep(100 * time.Millisecond)
	}
	row("a check is changed so that it fails everywhere: servers that leave (none)", "%d; `health` says: %s", out, why)
	set(f.doc.Checks)
	f.awaitHealth(b, 0)
}

// measureFlapping kills and starts each server every four seconds, half of them in turn.
func (f *farm) measureFlapping(b *testing.B) {
	began, memory := time.Now(), []int{resident(b)}
	rose := rises(b, f.nodes[0])
	writes := f.writeWhile(b, func() {
		lasts(b, func(second int) {
			if second%2 != 0 {
				return
			}
			for i, s := range f.servers {
				if i%2 == second/2%2 {
					s.stop()
				} else if s.listener == nil {
					s.start(b)
				}
			}
			memory = append(memory, resident(b))
		})
	})
	times := reports(writes)
	row(fmt.Sprintf("all 10,000 flap for %v: log entries in any second (one), changes of the active director (none)", time.Since(began).Round(time.Second)),
		"%d, in all %d; %d; memory %d MiB before, %d MiB at half the time, %d MiB at the end; changes of the table take %s",
		mostInASecond(times), len(times), rises(b, f.nodes[0])-rose, memory[0], memory[len(memory)/2], resident(b), delays(writes))
	for _, s := range f.servers {
		if s.listener == nil {
			s.start(b)
		}
	}
}
