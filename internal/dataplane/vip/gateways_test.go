package vip

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const through = "a route of this host uses the address as its next hop"

// settle waits until a keeper has processed all input.
func settle() {
	synctest.Wait()
	time.Sleep(2 * minRouteInterval)
	synctest.Wait()
}

// TestRouteThroughAVIP adds the route long after the VIP was recorded.
func TestRouteThroughAVIP(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		all := addresses(vip4, vip6)
		k.Set(all, 0)
		settle()
		h.route("10.9.0.100")
		settle()
		if got := messages(k); got != vip4+": "+through {
			t.Errorf("a standby's errors: %s", got)
		}
		k.Set(all, h.now()+time.Minute)
		settle()
		if h.has(vip4) || !h.has(vip6) || messages(k) != vip4+": "+through {
			t.Errorf("ops %v, errors: %s", h.take("announce"), messages(k))
		}
		h.route()
		settle()
		if !h.has(vip4) || messages(k) != "" {
			t.Errorf("not taken without the route; errors: %s", messages(k))
		}
	})
}

// TestRouteThroughAnAddressOfOurs adds a route through a VIP that this host has. The host needs the
// VIP as a gateway from then on.
func TestRouteThroughAnAddressOfOurs(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		own(h, k, time.Minute, addresses(vip4, vip6)...)
		settle()
		h.route("10.9.0.100")
		settle()
		if h.has(vip4) || !h.has(vip6) || !k.Status().Owner || messages(k) != vip4+": "+through {
			t.Errorf("%+v", k.Status())
		}
	})
}

// TestNextProcessReadsRoutes checks that a new process reads the routes before it adds the
// addresses in its record.
func TestNextProcessReadsRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, dir, all := newHost(), t.TempDir(), addresses(vip4, vip6)
		if err := writeRecord(dir, recordOf(all)); err != nil {
			t.Fatal(err)
		}
		h.route("10.9.0.100")
		h.delay["hops"] = time.Second
		k, stop := h.keeper(t, dir)
		defer stop()
		k.Set(all, h.now()+time.Minute)
		settle()
		if h.has(vip4) || h.has(vip6) || !strings.Contains(messages(k), "the routes of this host have not been read yet") {
			t.Errorf("before the routes are read: %+v", k.Status())
		}
		time.Sleep(time.Second)
		settle()
		if h.has(vip4) || !h.has(vip6) || messages(k) != vip4+": "+through {
			t.Errorf("%+v", k.Status())
		}
	})
}

// TestRoutesThatCannotBeRead checks that the error is reported and the known next hops stay valid.
func TestRoutesThatCannotBeRead(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		own(h, k, time.Hour, addresses(vip4)...)
		settle()
		h.mu.Lock()
		h.refuse["hops"] = errRefused
		h.mu.Unlock()
		h.route("10.9.0.100")
		settle()
		if !h.has(vip4) || messages(k) != "routes: refused" {
			t.Errorf("%+v", k.Status())
		}
		h.mu.Lock()
		delete(h.refuse, "hops")
		h.mu.Unlock()
		time.Sleep(routeRetry)
		settle()
		if h.has(vip4) || messages(k) != vip4+": "+through {
			t.Errorf("%+v", k.Status())
		}
	})
}

// TestBusyRoutes limits the reads on a host with a million routes that change all the time, and
// checks that the routes are also read without notifications.
func TestBusyRoutes(t *testing.T) {
	for _, tc := range []struct {
		name  string
		takes time.Duration // duration of a read
		busy  bool
		most  int // reads in a minute
	}{
		{"many and busy", time.Second, true, 4},
		{"few and busy", 0, true, 601},
		{"quiet", 0, false, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(h *fakeHost, _ string) { h.delay["hops"] = tc.takes }, func(h *fakeHost, _ *Keeper) {
				time.Sleep(30 * time.Second)
				h.mu.Lock()
				before := h.readings
				h.mu.Unlock()
				for range 60 * 1000 {
					if tc.busy {
						h.reroute()
					}
					time.Sleep(time.Millisecond)
				}
				h.mu.Lock()
				defer h.mu.Unlock()
				if n := h.readings - before; n < 1 || n > tc.most {
					t.Errorf("read %d times in a minute, want 1 to %d", n, tc.most)
				}
			})
		})
	}
}

// TestPromotionReadsNoRoutes checks that the routes have been read long before.
func TestPromotionReadsNoRoutes(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		k.Set(addresses(vip4), 0)
		settle()
		h.mu.Lock()
		h.delay["hops"] = time.Hour
		h.mu.Unlock()
		h.reroute()
		k.Set(addresses(vip4), h.now()+time.Minute)
		synctest.Wait()
		if !h.open("10.9.0.100") || !h.has(vip4) {
			t.Errorf("%+v", k.Status())
		}
	})
}

func TestARemovedRouteSpeaksAgainstNoAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hop := netip.MustParseAddr("10.9.0.77")
		question := []Address{{Prefix: netip.PrefixFrom(hop, 32)}}
		h := &fakeHost{}
		h.route(hop.String())
		g := newGateways(slog.New(slog.DiscardHandler))
		g.routes = h
		go g.run(t.Context())
		synctest.Wait()

		if hops, err := g.about(t.Context(), question); err != nil || !hops[hop] {
			t.Errorf("with the route: %v, %v", hops, err)
		}

		time.Sleep(time.Millisecond)
		h.route()
		if hops, err := g.about(t.Context(), question); err != nil || hops[hop] {
			t.Errorf("just after its removal: %v, %v", hops, err)
		}
	})
}
