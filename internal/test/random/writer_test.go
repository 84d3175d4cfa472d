package random

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"time"
)

// The writer's addresses begin at 10.77.1.1. Those from 10.77.0.160 are spare, for the writes that a rule needs.
const (
	ordinaryAddresses = 250
	allAddresses      = ordinaryAddresses + 90
)

// writer adds and deletes VIPs through any member while the actions strike.
type writer struct {
	mu      sync.Mutex // held during a write
	rand    *rand.Rand
	through []*host         // empty: it rests
	known   map[string]bool // whether an address is in the table. It is missing after a write with an unknown outcome
	used    int             // no address is added twice, because such a write may take effect at any time
	acks    int
	acked   map[string]time.Time // when the last write of an address was acknowledged
}

func (r *run) startWriter() {
	r.writer = &writer{rand: r.source("writer"), known: map[string]bool{mainVIP: true}, acked: map[string]time.Time{}}
	r.every(300*time.Millisecond, r.writer.write)
}

// use names the hosts for further writes. It returns when no write is under way.
func (w *writer) use(hosts []*host) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.through = hosts
}

func (w *writer) write() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.through) > 0 && w.used < ordinaryAddresses {
		w.writeThrough(w.through[w.rand.IntN(len(w.through))])
	}
}

// writeThrough returns the output and the exit status of one write. For other callers than write, the writer must be at rest.
func (w *writer) writeThrough(h *host, addFlags ...string) (out string, status int) {
	present := slices.DeleteFunc(slices.Sorted(maps.Keys(w.known)), func(a string) bool { return !w.known[a] || a == mainVIP })
	verb, address := "add", fmt.Sprintf("10.77.1.%d", w.used+1)
	if w.used >= ordinaryAddresses {
		address = frontAddress(160 + w.used - ordinaryAddresses)
	}
	if len(present) > 1+w.rand.IntN(3) {
		verb, address = "delete", present[w.rand.IntN(len(present))]
	} else {
		w.used++
		w.known[address] = false
	}
	args := []string{"vip", verb, address, "--wait", "none", "--timeout", "2s"}
	if verb == "add" {
		args = append(args, addFlags...)
	}
	switch out, status = h.ask(args...); status {
	case 0, 4:
		w.known[address], w.acked[address] = verb == "add", time.Now()
		w.acks++
	case 1: // refused
	default:
		delete(w.known, address)
	}
	return out, status
}

// compare returns an error if the addresses contradict the answers to the writes, apart from those that were
// acknowledged after until. The writer must be at rest.
func (w *writer) compare(addresses []string, until time.Time) error {
	for address, want := range w.known {
		if w.acked[address].After(until) {
			continue
		}
		if got := slices.Contains(addresses, address); want && !got {
			return fmt.Errorf("lacks %s, which was acknowledged", address)
		} else if got && !want {
			return fmt.Errorf("has %s, which was refused or deleted", address)
		}
	}
	return nil
}

var frontVIP = regexp.MustCompile(`10\.77\.\d+\.\d+`)

// compareTable is compare for the text of a table.
func (w *writer) compareTable(table []byte) error {
	return w.compare(frontVIP.FindAllString(string(table), -1), time.Now())
}
