package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// loading is how long a table of 100,000 destinations may take to reach all kernels.
const loading = 3 * time.Minute

// BenchmarkAgent measures a cluster of three directors with VIPs and the lan profile, and prints a
// table for docs/reference/measurements.md. Each part runs once, regardless of b.N.
func BenchmarkAgent(b *testing.B) {
	var f figureTable
	for _, part := range []struct {
		name string
		run  func(*testing.B, *figureTable)
	}{
		{"changes", measureChanges},
		{"large", measureLargeTable},
		{"writes", measureWrites},
	} {
		b.Run(part.name, func(b *testing.B) {
			part.run(b, &f)
			b.ReportMetric(0, "ns/op")
		})
	}
	f.print(b, "table")
}

// figureTable collects the rows of the table that is printed at the end.
type figureTable struct{ rows []string }

// add adds a row. of says to which table, or to which system, the figure belongs.
func (f *figureTable) add(b *testing.B, what, of, format string, args ...any) {
	figure := fmt.Sprintf(format, args...)
	b.Logf("%s, %s: %s", what, of, figure)
	f.rows = append(f.rows, fmt.Sprintf("| %s | %s | %s |\n", what, of, figure))
}

// print prints the table. column is the title of its second column.
func (f *figureTable) print(b *testing.B, column string) {
	if len(f.rows) == 0 {
		return
	}
	printHeading(b)
	fmt.Printf("| what | %s | figure |\n|---|---|---|\n%s\n", column, strings.Join(f.rows, ""))
}

// sizedService returns the service with index i. There are 1,000 services on each of a few
// addresses.
func sizedService(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, 0, byte(100 + i/1000)}), uint16(1000+i%1000))
}

// sizedDestination returns the destination with index d of each service.
func sizedDestination(d int, weight int32) ipvs.Destination {
	return ipvs.Destination{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 8, 0, byte(1 + d)}), 80), Forward: ipvs.Masq, Weight: weight}
}

// sizedTable returns a table of services with the given number of destinations each, all with
// weight 1.
func sizedTable(services, each int) *ipvs.Document {
	doc := &ipvs.Document{Services: []ipvs.Service{}}
	for i := range services {
		s := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, sizedService(i)), Scheduler: "wrr"}
		for d := range each {
			s.Destinations = append(s.Destinations, sizedDestination(d, 1))
		}
		doc.Services = append(doc.Services, s)
	}
	return doc
}

// newAgents starts three directors without services. config is added to their configuration.
func newAgents(t testing.TB, config string) *lab {
	t.Helper()
	c := newLab(t, threeNodes, owning("services: []\n"), withConfig(config))
	c.startAll()
	c.awaitVoters(c.awaitLeader(), "d1", "d2", "d3")
	return c
}

func (n *node) client() *apiclient.Client { return apiclient.NewClient("unix://" + n.socket) }

// replace replaces the table with doc, which has services. It returns how long the commit took, and
// how long it took until all kernels had the table.
func (l *lab) replace(doc *ipvs.Document) (committed, everywhere time.Duration) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), loading)
	defer cancel()
	client := l.others(l.awaitLeader())[0].client()
	began := time.Now()
	if _, err := client.Write(ctx, api.Write{Replace: doc, Wait: api.WaitNone}); err != nil {
		l.t.Fatal(err)
	}
	committed = time.Since(began)
	next, err := client.Write(ctx, weightChange(0, api.WaitAll)) // a kernel that has this service has the whole table
	if err == nil {
		err = whole(next)
	}
	if err != nil {
		l.logs()
		l.t.Fatal(err)
	}
	return committed, time.Since(began)
}

// whole returns an error unless all three kernels have the write.
func whole(r api.WriteResult) error {
	if len(r.Pending) > 0 || len(r.Skipped) > 0 {
		return fmt.Errorf("not in all kernels: pending %v, skipped %v", r.Pending, r.Skipped)
	}
	return nil
}

var weights atomic.Int32 // counts changes, so that each weight is new

// weightChange returns a write that gives the first destination of the service with index i a new
// weight.
func weightChange(i int, wait api.Wait) api.Write {
	d := sizedDestination(0, 2+weights.Add(1))
	return api.Write{Wait: wait, Changes: []ipvs.Change{{Op: ipvs.SetDestination, Key: ipvs.ServiceAt(ipvs.TCP, sizedService(i)), Destination: &d}}}
}

// changes starts several writers. Each changes the weights of its own services, the given number of
// times, and waits for all kernels after each change. The writers use different nodes. A write that
// a change of leader leaves unanswered is retried with the same id, and counted.
func (l *lab) changes(writers, times, services int, nodes ...*node) (took []time.Duration, again int) {
	l.t.Helper()
	var mu sync.Mutex
	var errs []error
	var wg sync.WaitGroup
	for w := range writers {
		client := nodes[w%len(nodes)].client()
		wg.Go(func() {
			for i := range times {
				began := time.Now()
				repeats, err := everywhere(l.t.Context(), client, weightChange((w+i*writers)%services, api.WaitAll))
				mu.Lock()
				took, again = append(took, time.Since(began)), again+repeats
				if err != nil {
					errs = append(errs, err)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		l.logs()
		l.t.Fatal(err)
	}
	return took, again
}

// everywhere retries w until all kernels have it, and returns the number of retries.
func everywhere(ctx context.Context, client *apiclient.Client, w api.Write) (repeats int, err error) {
	w.ID = api.NewID()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for ; ; repeats++ {
		r, err := client.Write(ctx, w)
		if err == nil {
			err = whole(r)
		}
		var p *api.Problem
		if err == nil || ctx.Err() != nil || errors.As(err, &p) && p.Kind != api.NoLeader && p.Kind != api.Unknown {
			return repeats, err
		}
	}
}

// percentile returns the value that the given share of the values does not exceed.
func percentile(all []time.Duration, share float64) time.Duration {
	if len(all) == 0 {
		return 0
	}
	all = slices.Sorted(slices.Values(all))
	return all[min(int(share*float64(len(all))), len(all)-1)]
}

// percentiles formats the median and the 99th percentile.
func percentiles(all []time.Duration) string {
	return fmt.Sprintf("p50 %s, p99 %s, of %d", milliseconds(percentile(all, 0.5)), milliseconds(percentile(all, 0.99)), len(all))
}

func milliseconds(d time.Duration) string {
	if d < 10*time.Millisecond {
		return fmt.Sprintf("%.1f ms", d.Seconds()*1000)
	}
	return fmt.Sprintf("%d ms", d.Milliseconds())
}

// memory returns the resident memory of the agent in MiB.
func (n *node) memory() float64 {
	n.lab.t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.cmd.Process.Pid))
	must(n.lab.t, err)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) == 3 && fields[0] == "VmRSS:" {
			kib, err := strconv.ParseFloat(fields[1], 64)
			must(n.lab.t, err)
			return kib / 1024
		}
	}
	n.lab.t.Fatalf("no VmRSS of %s", n.name)
	return 0
}

// memories formats the memory of all nodes.
func (l *lab) memories() string {
	var words []string
	for _, mib := range l.allMemory() {
		words = append(words, fmt.Sprintf("%.0f", mib))
	}
	return strings.Join(words, ", ") + " MiB"
}
