package random

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// writer adds and deletes VIPs through any member while the actions strike.
type writer struct {
	mu      sync.Mutex // held during a write
	rand    *rand.Rand
	through []*host         // empty: it rests
	known   map[string]bool // whether an address is in the table. It is missing after a write with an unknown outcome
	used    int             // no address is added twice, because such a write may take effect at any time
	acks    int
}

func (r *run) startWriter() {
	r.writer = &writer{rand: r.source("writer"), known: map[string]bool{mainVIP: true}}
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
	if len(w.through) == 0 || w.used == 250 {
		return
	}
	present := slices.DeleteFunc(slices.Sorted(maps.Keys(w.known)), func(a string) bool { return !w.known[a] || a == mainVIP })
	verb, address := "add", fmt.Sprintf("10.77.1.%d", w.used+1)
	if len(present) > 1+w.rand.IntN(3) {
		verb, address = "delete", present[w.rand.IntN(len(present))]
	} else {
		w.used++
		w.known[address] = false
	}
	switch _, status := w.through[w.rand.IntN(len(w.through))].ask("vip", verb, address, "--wait", "none", "--timeout", "2s"); status {
	case 0, 4:
		w.known[address] = verb == "add"
		w.acks++
	case 1: // refused
	default:
		delete(w.known, address)
	}
}

// compare returns an error if the addresses contradict the answers to the writes. The writer must be at rest.
func (w *writer) compare(addresses []string) error {
	for address, want := range w.known {
		if got := slices.Contains(addresses, address); want && !got {
			return fmt.Errorf("lacks %s, which was acknowledged", address)
		} else if got && !want {
			return fmt.Errorf("has %s, which was refused or deleted", address)
		}
	}
	return nil
}
