package beacon

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// A local route makes an address as usable as an interface does.
func TestKernelLacksOwnAddress(t *testing.T) {
	b := newBench(t)
	b.in("a", "ip route add local 192.0.2.0/24 dev lo")
	for address, want := range map[string]bool{"10.9.0.11": false, "192.0.2.11": false, "10.9.0.13": true, "198.51.100.11": true} {
		var h *scanner
		b.inside("a", func() (err error) {
			h, err = openScanner(nil, netip.MustParseAddr(address), nil)
			return err
		})
		h.lacksOwn = !want
		for try := 0; h.lacksOwn != want && try < 100; try++ { // an interrupted list changes nothing
			if _, err := h.scan(); err != nil {
				t.Error(err)
			}
		}
		if h.lacksOwn != want {
			t.Errorf("lacks %s: %v", address, h.lacksOwn)
		}
		h.close()
	}
}

func TestTheSearchForNeighboursSlowsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var waits []time.Duration
		h := &scanner{await: func(_ context.Context, limit time.Duration) {
			if waits = append(waits, limit); len(waits) == 8 {
				cancel()
			}
		}}
		h.follow(ctx, nil, func() error {
			h.searching.Store(len(waits) != 6)
			return nil
		})
		if got, want := fmt.Sprint(waits), "[2s 4s 8s 16s 30s 30s 30s 2s]"; got != want {
			t.Errorf("it waits %s, want %s", got, want)
		}
	})
}
