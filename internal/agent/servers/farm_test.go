package servers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var farmKey = ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))

// A farm runs a Checker with its prober in simulated time, against servers that a test makes fail.
type farm struct {
	t       *testing.T
	node    *nodetest.Node
	role    *role.Current
	checker *Checker
	dataDir string

	// silent servers let a probe time out, instead of refusing it.
	silent  bool
	latency time.Duration
	// detours are the times that probes take in turn to reach their server, so that they overtake each other.
	detours []time.Duration

	mu      sync.Mutex
	failing map[int]bool
	weights map[int]int32
	probes  []time.Time
	probed  []int // the server of each probe
	// patterns say which of a server's next probes fail, round and round.
	patterns map[int][]bool
	// special runs for each probe, with mu held. Its error is the outcome.
	special func(check string, server int) error
	// out has when each server lost its weight in the effective table, since the last call of watch.
	out map[int]time.Time
	// table is the newest effective form of the service.
	table *ipvs.Service
}

func farmServer(n int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 8, byte(n / 200), byte(n%200 + 1)}), 80)
}

func numberOf(server netip.AddrPort) int {
	b := server.Addr().As4()
	return int(b[2])*200 + int(b[3]) - 1
}

// farmTable returns a table with the servers 0 to size-1. check and service are further keys, and more are further servers.
func farmTable(size int, check, service string, more ...string) string {
	var servers []string
	for n := range size {
		servers = append(servers, farmServer(n).Addr().String())
	}
	return fmt.Sprintf("checks: {web: {exec: {run: web}, %s}}\nservices: [{service: %q, checks: [web], destinations: [%s], %s}]\n",
		check, farmKey, strings.Join(append(servers, more...), ", "), service)
}

// start makes d1 the active director. The seed decides the phases of its probes.
func (f *farm) start(t *testing.T, seed, table string) {
	f.t, f.node, f.role = t, nodetest.New(nil), &role.Current{}
	f.failing, f.weights, f.out = map[int]bool{}, map[int]int32{}, map[int]time.Time{}
	f.node.Elect("d1", "d1")
	f.node.Apply(t, table)
	f.role.Set(role.Role{CaughtUp: true, Active: true, Term: 1})
	f.checker = NewChecker(Config{
		Name: "d1", DataDir: f.dataDir, Node: f.node, Replica: f.node.Replica, Role: f.role, Logger: slog.New(slog.DiscardHandler),
		Probes: health.Config{Seed: seed, Commands: f},
	})

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	takeovers := *f.checker.takeovers.Load()
	running.Go(func() { _ = f.checker.keepTakeovers(ctx, takeovers) })
	running.Go(func() { _ = f.checker.prober.Run(ctx) })
	running.Go(func() { _ = f.checker.run(ctx) })
	running.Go(func() { f.follow(ctx) })
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	synctest.Wait()
}

// follow does what the director does with the verdicts.
func (f *farm) follow(ctx context.Context) {
	for {
		changed := f.checker.Changed()
		if r := f.checker.Ruling(); r != nil {
			f.note(r.Table.Service(farmKey))
		}

		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

func (f *farm) note(next *ipvs.Service) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.table != nil && next != f.table {
		for _, d := range f.table.Destinations {
			now, _ := next.Destination(d.Addr)
			if n := numberOf(d.Addr); d.Weight > 0 && now.Weight == 0 && f.out[n].IsZero() {
				f.out[n] = time.Now()
			}
		}
	}
	f.table = next
}

// Run implements health.Runner.
func (f *farm) Run(ctx context.Context, name string, args []string, server netip.AddrPort) (uint8, error) {
	share, _, err := f.Weigh(ctx, name, args, server)
	return share, err
}

// Weigh implements health.Weigher.
func (f *farm) Weigh(ctx context.Context, check string, _ []string, server netip.AddrPort) (uint8, int32, error) {
	time.Sleep(f.nextDetour())

	f.mu.Lock()
	n := numberOf(server)
	fails, weight := f.failing[n], f.weights[n]
	if p := f.patterns[n]; p != nil {
		fails = p[0]
		f.patterns[n] = append(p[1:], p[0])
	}
	f.probes, f.probed = append(f.probes, time.Now()), append(f.probed, n)
	var special error
	if f.special != nil {
		special = f.special(check, n)
	}
	answer := time.After(f.latency)
	f.mu.Unlock()

	if fails && f.silent {
		answer = nil
	}
	select {
	case <-ctx.Done():
		return 0, 0, ctx.Err()
	case <-answer:
	}

	if fails {
		return 0, 0, errors.New("503")
	}
	return 100, weight, special
}

func (f *farm) nextDetour() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()

	if len(f.detours) == 0 {
		return 0
	}
	f.detours = append(f.detours[1:], f.detours[0])
	return f.detours[0]
}

func (f *farm) set(failing bool, servers ...int) {
	f.mu.Lock()
	defer f.mu.Unlock()

	for _, n := range servers {
		f.failing[n] = failing
	}
}

func (f *farm) answer(special func(check string, server int) error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.special = special
}

func (f *farm) setLatency(latency time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.latency = latency
}

func (f *farm) pattern(server int, failing ...bool) {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.patterns = map[int][]bool{server: failing}
}

// watch returns the servers that have lost their weight since the last call, and when.
func (f *farm) watch() map[int]time.Time {
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()

	out := f.out
	f.out = map[int]time.Time{}
	return out
}

// kernel returns the weights of the first servers in the effective table; "-" is a server that it lacks.
func (f *farm) kernel(size int) string {
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()

	words := make([]string, size)
	for n := range words {
		words[n] = "-"
		if d, found := f.table.Destination(farmServer(n)); found {
			words[n] = fmt.Sprint(d.Weight)
		}
	}
	return strings.Join(words, " ")
}

// after lets time pass, and then compares the weights; see kernel.
func (f *farm) after(d time.Duration, want string) {
	f.t.Helper()
	time.Sleep(d)
	if got := f.kernel(len(strings.Fields(want))); got != want {
		f.t.Errorf("the kernel has %q, want %q", got, want)
	}
}

// probesSince returns the starts of the probes from that time on.
func (f *farm) probesSince(t time.Time) (list []time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()

	for _, began := range f.probes {
		if !began.Before(t) {
			list = append(list, began)
		}
	}
	return list
}

// firstProbeOf returns the start of a server's first probe from that time on.
func (f *farm) firstProbeOf(server int, t time.Time) time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()

	for i, began := range f.probes {
		if f.probed[i] == server && !began.Before(t) {
			return began
		}
	}
	return time.Time{}
}

func upTo(size int) (servers []int) {
	for n := range size {
		servers = append(servers, n)
	}
	return servers
}
