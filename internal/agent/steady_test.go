package agent_test

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

const (
	steadyRate    = 200 // changes per second, over all clients
	steadyClients = 16
)

// TestSteadyWrites changes weights at a steady rate through all nodes, for the duration in
// IPVS_HA_STEADY (default 2s). No write may fail, the leader must not change, and memory must not
// grow. The rate is checked only if the variable is set, which requires an otherwise idle machine.
func TestSteadyWrites(t *testing.T) {
	lasts, demanding := 2*time.Second, false
	if text := os.Getenv("IPVS_HA_STEADY"); text != "" {
		var err error
		if lasts, err = time.ParseDuration(text); err != nil || lasts <= 0 {
			t.Fatalf("IPVS_HA_STEADY=%s: must be a time such as 1m", text)
		}
		demanding = true
	}
	nodes := startConfigured(t, func(cfg *configs.Config) {
		if demanding {
			defaultTimings(cfg)
		}
	}, memkernel.New(), memkernel.New(), memkernel.New())
	doc := largeDocument(10_000, 1)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // a busy machine needs more than api.DefaultTimeout
	defer cancel()
	if _, err := nodes[0].client.Write(ctx, api.Write{Replace: doc}); err != nil {
		t.Fatal(err)
	}
	before := rises(t, nodes[0])
	due := make(chan int)
	var clients sync.WaitGroup
	var committed, failed atomic.Int64
	for i := range steadyClients {
		client := nodes[i%len(nodes)].client
		clients.Go(func() {
			for n := range due {
				s := doc.Services[n%len(doc.Services)]
				d := s.Destinations[n%len(s.Destinations)]
				d.Weight = int32(n%1000 + 2)
				change := ipvs.Change{Op: ipvs.SetDestination, Key: s.Key, Destination: &d}
				if _, err := client.Write(t.Context(), api.Write{Changes: []ipvs.Change{change}, Wait: api.WaitNone}); err != nil {
					failed.Add(1)
					t.Errorf("change %d: %v", n, err)
					continue
				}
				committed.Add(1)
			}
		})
	}
	tick := time.NewTicker(time.Second / steadyRate)
	defer tick.Stop()
	began, half := time.Now(), 0
	for n := 0; time.Since(began) < lasts; {
		if n < int(time.Since(began).Seconds()*steadyRate) {
			due <- n
			n++
		} else {
			<-tick.C
		}
		if half == 0 && time.Since(began) > lasts/2 {
			half = resident(t)
		}
	}
	end := resident(t)
	close(due)
	clients.Wait()
	rate := float64(committed.Load()) / time.Since(began).Seconds()
	t.Logf("%d changes, %.0f a second, for %v; %d failed; memory of all three agents at half the time %d MiB, at the end %d MiB", committed.Load(), rate, lasts, failed.Load(), half, end)
	if after := rises(t, nodes[0]); after != before {
		t.Errorf("%d times a director became active, %d before: the leader has changed", after, before)
	}
	if demanding && rate < 0.95*steadyRate {
		t.Errorf("%.0f a second, want %d", rate, steadyRate)
	}
	if demanding && end > half+half/2+20 { // garbage collection moves it by up to a third
		t.Errorf("memory grows: %d MiB at half the time, %d MiB at the end", half, end)
	}
}

// rises returns how many times any director has become active.
func rises(t testing.TB, n *node) (count int) {
	t.Helper()
	var all []api.Event
	await(t, "the events of all members", func(ctx context.Context) error { // an agent waits only a second for them
		events, err := n.client.Events(ctx, api.EventQuery{Limit: api.MaxEvents})
		if all = events.Events; len(events.Silent) > 0 {
			return fmt.Errorf("silent: %v", events.Silent)
		}
		return err
	})
	for _, e := range all {
		if e.Kind == "active" {
			count++
		}
	}
	return count
}

// resident returns the resident memory of this process in MiB.
func resident(t testing.TB) int {
	t.Helper()
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(status)) {
		if text, ok := strings.CutPrefix(line, "VmRSS:"); ok {
			kib, err := strconv.Atoi(strings.TrimSuffix(strings.TrimSpace(text), " kB"))
			if err != nil {
				t.Fatal(err)
			}
			return kib / 1024
		}
	}
	t.Fatal("no VmRSS in /proc/self/status")
	return 0
}
