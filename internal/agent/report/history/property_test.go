package history

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

var seeds = flag.Int("seeds", 24, "the number of histories in TestRecordAgreesWithClients")

// TestRecordAgreesWithClients compares each host's periods with what has really happened, after each random fault.
func TestRecordAgreesWithClients(t *testing.T) {
	counts := map[string]int{}
	for seed := range uint64(*seeds) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			w := newWorld(t, []time.Duration{0, 5 * time.Second, -5 * time.Second}[:2+seed%2]...)
			var story []string
			check := func(healed bool) {
				for _, h := range w.up() {
					if err := h.compare(healed, counts); err != nil {
						t.Fatalf("seed %d, %s: %v\n%s\n%s\n%s", seed, h.name, err, strings.Join(story, ", "), h.timeline(), w.told())
					}
				}
			}
			for range 15 {
				h := w.hosts[random.IntN(len(w.hosts))]
				story = append(story, fmt.Sprint(time.Since(w.zero).Seconds(), " ", h.name, " ", h.disturb(random)))
				w.run(time.Duration(16+random.IntN(80)) * tick)
				check(false)
			}
			for _, h := range w.hosts {
				h.repair()
			}
			w.run(25 * time.Second)
			check(true)
		})
	}
	t.Log(counts)
	// A record that always pleads ignorance would pass the comparison.
	if counts["exact"] < counts["estimate"]+counts["unknown"] {
		t.Errorf("too few outages are exact: %v", counts)
	}
}

func (h *host) repair() {
	if !h.unplugged.IsZero() || !h.broken.IsZero() {
		h.mended = time.Now()
	}
	h.unplugged, h.broken, h.apart = time.Time{}, time.Time{}, false
	if h.keeper == nil && !h.removed {
		h.start()
	}
}

func (h *host) disturb(random *rand.Rand) string {
	ill := h.keeper == nil || h.apart || !h.unplugged.IsZero() || !h.broken.IsZero()
	switch n := random.IntN(12); {
	case h.keeper == nil && n == 0 && len(h.up()) == len(h.hosts)-1:
		h.removed = true
		return "is removed"
	case h.keeper == nil, ill && random.IntN(4) > 0:
		h.repair()
		return "is repaired"
	case n == 0:
		for _, o := range h.hosts {
			o.powerOff()
		}
		return "and all others lose their power"
	case n < 3:
		h.powerOff()
		return "loses its power"
	case n == 3:
		h.kill()
		return "is killed"
	case n == 4:
		h.shutDown()
		return "shuts down"
	case n == 5:
		h.apart = true
		return "is split off"
	case n == 6 && h.unplugged.IsZero():
		h.unplugged = time.Now()
		return "is unplugged"
	case n < 11 && h.broken.IsZero():
		h.broken = time.Now()
		return "loses its program"
	}
	h.handOver()
	return "hands over"
}

func (h *host) compare(healed bool, counts map[string]int) error {
	covered := make([]bool, len(h.served))
	complete := healed && len(h.up()) == len(h.hosts)
	for _, p := range h.periods() {
		from, to, served := int(h.since(p.Start).Round(tick)/tick), int(h.since(p.End).Round(tick)/tick), time.Duration(0)
		for i := from; i < to; i++ {
			if covered[i] = true; len(h.served[i]) > 0 {
				served += tick
			}
			if p.State == spans.Served && !slices.Contains(h.served[i], p.Node) {
				return fmt.Errorf("%s did not serve at %v", p.Node, (time.Duration(i) * tick).Seconds())
			}
		}
		switch start := h.since(p.Start).Seconds(); {
		case p.State == spans.Unknown && complete && served == 0:
			return fmt.Errorf("the outage at %v is unknown, although all records are there", start)
		case p.State == spans.Unknown:
			counts["unknown"]++
		case p.State != spans.Nobody:
		case len(p.Causes) == 0:
			return fmt.Errorf("the outage at %v has no cause", start)
		case complete && !h.hasEvents(p):
			return fmt.Errorf("the outage at %v lacks an event", start)
		case p.Estimate:
			counts["estimate"]++
		case served > spans.Accuracy:
			return fmt.Errorf("the outage at %v is %v too long", start, served)
		default:
			counts["exact"]++
		}
	}
	first := slices.IndexFunc(h.served, func(names []string) bool { return len(names) > 0 })
	if i := slices.Index(covered[first:], false); i >= 0 {
		return fmt.Errorf("a hole at %v", (time.Duration(first+i) * tick).Seconds())
	}
	return nil
}

// hasEvents reports whether the hosts have recorded the end of an outage that overlaps p, and its start.
func (h *host) hasEvents(p spans.Period) bool {
	var starts []time.Duration
	var ended [][2]time.Duration
	for _, o := range h.hosts {
		list, _ := o.log.Since(0)
		for _, e := range list {
			if e.Kind == api.EventOutage {
				starts = append(starts, o.since(e.Time))
			} else if e.Kind == api.EventOutageEnded {
				ended = append(ended, [2]time.Duration{o.since(e.Since), o.since(e.Time)})
			}
		}
	}

	return slices.ContainsFunc(ended, func(told [2]time.Duration) bool {
		from, to := told[0], told[1]
		overlaps := from <= h.since(p.End) && to >= h.since(p.Start)
		return overlaps && slices.ContainsFunc(starts, func(at time.Duration) bool {
			return at <= to && at >= min(from, h.since(p.Start))-spans.Accuracy
		})
	})
}
