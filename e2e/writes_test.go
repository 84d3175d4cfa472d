package e2e_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

const (
	sustainedRate    = 200 // changes per second
	sustainedClients = 16
)

// sustained is the result of steady writes over some time.
type sustained struct {
	failed       []error
	took         []time.Duration // duration of each committed write
	lasted       time.Duration
	middle, last []float64 // memory of each agent in MiB, halfway through and at the end
	moved        error     // leadership has moved
}

// sustain makes changes at a steady rate through all nodes, for the duration d. If the cluster is
// too slow, changes wait and the actual rate is lower.
func (l *lab) sustain(rate int, d time.Duration) (o sustained) {
	l.t.Helper()
	leader, terms := l.awaitLeader(), l.terms()
	due := make(chan struct{}, sustainedClients)
	var mu sync.Mutex
	var clients sync.WaitGroup
	for w := range sustainedClients {
		client := l.nodes[w%len(l.nodes)].client()
		clients.Go(func() {
			i := w
			for range due {
				began := time.Now()
				_, err := client.Write(l.t.Context(), weightChange(i%1000, api.WaitNone))
				took := time.Since(began)
				i += sustainedClients
				mu.Lock()
				if err != nil {
					o.failed = append(o.failed, err)
				} else {
					o.took = append(o.took, took)
				}
				mu.Unlock()
			}
		})
	}
	began := time.Now()
	tick := time.NewTicker(time.Second / time.Duration(rate))
	for sent := 0; time.Since(began) < d; {
		if sent < int(time.Since(began).Seconds()*float64(rate)) {
			due <- struct{}{}
			sent++
		} else {
			<-tick.C
		}
		if o.middle == nil && time.Since(began) > d/2 {
			o.middle = l.allMemory()
		}
	}
	tick.Stop()
	o.last = l.allMemory()
	close(due)
	clients.Wait()
	o.lasted = time.Since(began)
	if now := l.awaitLeader(); now != leader {
		o.moved = fmt.Errorf("%s leads, %s did", now.name, leader.name)
	} else if after := l.terms(); !maps.Equal(after, terms) {
		o.moved = fmt.Errorf("the terms were %v and are %v", terms, after)
	}
	return o
}

func (o sustained) rate() float64 { return float64(len(o.took)) / o.lasted.Seconds() }

func (l *lab) allMemory() (all []float64) {
	for _, n := range l.nodes {
		all = append(all, n.memory())
	}
	return all
}

// sustainedTime returns the duration of the benchmark: IPVS_HA_MINUTES, default 1.
func sustainedTime(t testing.TB) time.Duration {
	t.Helper()
	text := os.Getenv("IPVS_HA_MINUTES")
	if text == "" {
		return time.Minute
	}
	minutes, err := strconv.ParseFloat(text, 64)
	if err != nil || minutes <= 0 {
		t.Fatalf("IPVS_HA_MINUTES is %q, want minutes", text)
	}
	return time.Duration(minutes * float64(time.Minute))
}

// measureWrites writes at the required rate. If the machine is too slow for this rate, it also
// writes at half of the rate that the machine reaches.
func measureWrites(b *testing.B, f *figureTable) {
	c := newAgents(b, "")
	c.replace(sizedTable(1000, 1))
	d := sustainedTime(b)
	c.sustain(sustainedRate, 5*time.Second) // warm-up, in which the memory grows to its normal size
	for rate := sustainedRate; ; {
		o := c.sustain(rate, d)
		leads := "the leader stays"
		if o.moved != nil {
			leads = o.moved.Error()
		}
		f.add(b, fmt.Sprintf("%d changes a second from %d clients, for %s", rate, sustainedClients, d), "1000 services",
			"%.0f a second committed, %d failed, %s; %s; memory at half the time %.0f MiB, at the end %.0f MiB", o.rate(), len(o.failed), leads, percentiles(o.took), o.middle, o.last)
		if err := errors.Join(o.failed...); err != nil {
			b.Logf("failed: %.2000v", err)
		}
		if o.rate() > 0.95*float64(rate) {
			return
		}
		rate = int(o.rate() / 2)
	}
}
