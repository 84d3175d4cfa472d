package health

import (
	"context"
	"fmt"
	"math"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// usage is this process's resource usage since startup.
type usage struct {
	cpu    time.Duration
	allocs uint64
}

func used(b *testing.B) usage {
	b.Helper()
	var r unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &r); err != nil {
		b.Fatal(err)
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return usage{time.Duration(r.Utime.Nano() + r.Stime.Nano()), m.Mallocs}
}

// report shows what each of n operations has used, in microseconds of CPU and allocations.
func (u usage) report(b *testing.B, start usage, n int, unit string) {
	b.ReportMetric(float64((u.cpu-start.cpu).Microseconds())/float64(n), "cpu-us/"+unit)
	b.ReportMetric(float64(u.allocs-start.allocs)/float64(n), "allocs/"+unit)
}

// BenchmarkTCP compares the prober with a net.Dialer and a timer for each probe. Both make 5,000
// connections a second. Nobody accepts them meanwhile, so that only their clients use the processor.
func BenchmarkTCP(b *testing.B) {
	const perSecond = 5000
	listener, err := net.Listen("tcp", "127.0.0.80:0")
	if err != nil {
		b.Fatal(err)
	}
	defer listener.Close()
	address := listener.Addr().(*net.TCPAddr).AddrPort()

	interval := 200 * time.Millisecond
	var work Work
	for i := range perSecond * int(interval) / int(time.Second) {
		check := ipvs.Check{Name: fmt.Sprintf("%04d", i), TCP: &ipvs.TCPCheck{}, Interval: ipvs.Duration(interval)}
		work.Checks = append(work.Checks, check)
		work.Targets = append(work.Targets, TargetOf(check, ipvs.ServiceKey{}, address))
	}
	p := run(b, Config{})
	p.Set(work)
	await(b, p, func(all []Result) bool { return len(all) == len(work.Targets) })
	b.ResetTimer()
	start, before := used(b), p.Status().Probes
	for p.Status().Probes < before+uint64(b.N) {
		time.Sleep(interval / 10)
	}
	used(b).report(b, start, int(p.Status().Probes-before), "probe")
	b.StopTimer()
	for _, r := range must(p.Results(0)) {
		if !r.Passing {
			b.Fatalf("%v fails: %s", r.Target, r.Reason)
		}
	}
	p.Set(Work{})
	for p.Status().Targets > 0 {
		time.Sleep(interval / 10)
	}

	var total usage
	const round = 2000 // fits into the listener's queue
	for done := 0; done < b.N; done += round {
		start := used(b)
		dialAll(b, address.String(), round, time.Second/perSecond)
		end := used(b)
		total.cpu += end.cpu - start.cpu
		total.allocs += end.allocs - start.allocs
		for range round {
			conn, err := listener.Accept()
			if err != nil {
				b.Fatal(err)
			}
			_ = conn.Close()
		}
	}
	total.report(b, usage{}, (b.N+round-1)/round*round, "dial")
}

// dialAll connects n times, once in each pause.
func dialAll(b *testing.B, address string, n int, pause time.Duration) {
	b.Helper()
	var group sync.WaitGroup
	group.Add(n)
	for i := range n {
		time.AfterFunc(time.Duration(i)*pause, func() {
			defer group.Done()
			conn, err := (&net.Dialer{Timeout: time.Second, KeepAlive: -1}).Dial("tcp", address)
			if err != nil {
				b.Error(err)
				return
			}
			_ = conn.(*net.TCPConn).SetLinger(0)
			_ = conn.Close()
		})
	}
	group.Wait()
}

// BenchmarkPace makes 10,000 half-open connections a second from one goroutine, also while 4 busy loops
// occupy the processors. Each operation takes one second, so -benchtime 60x measures for a minute.
func BenchmarkPace(b *testing.B) {
	const perSecond, servers = 10_000, 10
	var work Work
	for i := range perSecond / servers {
		work.Checks = append(work.Checks, ipvs.Check{Name: fmt.Sprintf("%03d", i), TCP: &ipvs.TCPCheck{}, Interval: ipvs.Duration(time.Second), Timeout: ipvs.Duration(500 * time.Millisecond)})
	}
	for i := range servers {
		listener, err := net.Listen("tcp", fmt.Sprintf("127.0.82.%d:0", 1+i))
		if err != nil {
			b.Fatal(err)
		}
		defer listener.Close()
		for _, check := range work.Checks {
			work.Targets = append(work.Targets, TargetOf(check, ipvs.ServiceKey{}, listener.Addr().(*net.TCPAddr).AddrPort()))
		}
	}
	for _, loops := range []int{0, 4} {
		b.Run(fmt.Sprintf("busy=%d", loops), func(b *testing.B) {
			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			var busy sync.WaitGroup
			defer busy.Wait()
			defer cancel()
			for range loops {
				busy.Go(func() { _ = exec.CommandContext(ctx, "sh", "-c", "while :; do :; done").Run() })
			}
			measurePace(b, work, loops)
		})
	}
}

func measurePace(b *testing.B, work Work, loops int) {
	idle := residentKiB(b)
	p := New(Config{})
	l, err := newLoop(p)
	if err != nil {
		b.Fatal(err)
	}
	defer l.close()
	second := func() {
		ctx, cancel := context.WithTimeout(b.Context(), time.Second)
		defer cancel()
		l.run(ctx)
	}
	p.Set(work)
	for range 5 { // until each server has answered, and the load is steady
		second()
	}
	_, last := p.Results(math.MaxUint64)
	closed, ended, began, start := inTimeWait(b), l.ended, time.Now(), used(b)
	var late []time.Duration
	for b.Loop() {
		second()
		for _, p := range l.probes {
			late = append(late, (p.began-firstStart(p.phase, l.period(p), 0))%l.period(p))
		}
	}
	took, cpu := time.Since(began).Seconds(), (used(b).cpu - start.cpu).Seconds()
	dead := 0
	failed, _ := p.Results(last)
	for _, p := range l.probes {
		if !p.counter.passing {
			dead++
		}
	}
	slices.Sort(late)
	b.ReportMetric(0, "ns/op")
	fmt.Printf("\n| 10,000 TCP checks a second with %d busy loops, for %.0f s: healthy servers called dead (none) | ipvs-ha, not in the guest | %d; %d single probes failed |\n",
		loops, took, dead, len(failed))
	fmt.Printf("| the same: processor (at most 0.5), memory (at most 20 MiB), 99 %% of the starts are late by less than (10 ms), TIME_WAIT (none) | ipvs-ha, not in the guest | "+
		"%.2f at %.0f checks a second, %.1f MiB, %.1f ms, %d |\n",
		cpu/took, float64(l.ended-ended)/took, float64(residentKiB(b)-idle)/1024, late[len(late)*99/100].Seconds()*1000, inTimeWait(b)-closed)
}

// residentKiB returns the resident memory of this process.
func residentKiB(b *testing.B) int { return numberAfter(b, "/proc/self/status", "VmRSS:") }

// inTimeWait returns the number of TCP connections on this host in TIME_WAIT.
func inTimeWait(b *testing.B) int { return numberAfter(b, "/proc/net/sockstat", "tw") }

// numberAfter returns the number after a word in a file.
func numberAfter(b *testing.B, file, word string) int {
	b.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		b.Fatal(err)
	}
	words := strings.Fields(string(text))
	i := slices.Index(words, word)
	if i < 0 || i+1 == len(words) {
		b.Fatalf("%s has no %s", file, word)
	}
	n, err := strconv.Atoi(words[i+1])
	if err != nil {
		b.Fatal(err)
	}
	return n
}

// BenchmarkSet measures work that differs little from the one before, with 10,000 targets.
func BenchmarkSet(b *testing.B) {
	l, err := newLoop(New(Config{}))
	if err != nil {
		b.Fatal(err)
	}
	defer l.close()
	check := ipvs.Check{Name: "tcp", TCP: &ipvs.TCPCheck{}}
	list := targets(check, 10001)
	for i := 0; b.Loop(); i++ {
		l.apply(Work{Checks: ipvs.Checks{check}, Targets: list[i%2 : i%2+10000]})
	}
}
