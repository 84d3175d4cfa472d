package vip

import (
	"errors"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// fakeRelay logs the operations of a relay in the log of its host.
type fakeRelay struct {
	*fakeHost
	runs bool // an earlier process has left a relay
}

func (r fakeRelay) log(format string, args ...any) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.do(format, args...)
}

func (r fakeRelay) TryRelay() error { return nil }
func (r fakeRelay) RelayNewOf(id slot.ID, to fence.Relay, _ time.Duration) error {
	return r.log("relay-new %v by %s to %v%s", to.VIPs, to.Ports[0].Interface, to.Ports[0].Next[5], ofSlots(slot.Of(id)))
}

func (r fakeRelay) RelayFlowsOf(id slot.ID, _ time.Duration) error {
	return r.log("relay-flows%s", ofSlots(slot.Of(id)))
}

func (r fakeRelay) RelayAllOf(id slot.ID, vips []netip.Addr, _ time.Duration) error {
	return r.log("relay-all %v%s", vips, ofSlots(slot.Of(id)))
}
func (r fakeRelay) EndRelays(ids slot.Set) error { return r.log("relay-end%s", ofSlots(ids)) }
func (r fakeRelay) RelaysLeft() (map[slot.ID]time.Duration, error) {
	if !r.runs {
		return nil, nil
	}
	return map[slot.ID]time.Duration{slot.Default: time.Second}, nil
}

func (r fakeRelay) ReceiveSlot(id slot.ID, from []fence.MAC, _ map[int]netip.Addr, d time.Duration) error {
	return r.log("receive from %v for %s%s", from[0][5], d, ofSlots(slot.Of(id)))
}

// relaying starts a keeper on a host whose kernel can relay.
func (h *fakeHost) relaying(t *testing.T, runs bool) (k *Keeper, stop func()) {
	h.relays = fakeRelay{h, runs}
	return h.keeper(t, t.TempDir())
}

var nextUplink = []Uplink{{VIP: netip.MustParseAddr("10.9.0.100"), MAC: fence.MAC{2, 0, 0, 0, 0, 99}}}

// TestRelayOrder checks that a departing owner relays all packets before it shuts its fence, and
// that it ends the relay when the relay expires.
func TestRelayOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		k, stop := h.relaying(t, false)
		defer stop()
		all := addresses("10.9.0.100/32@eth0")
		k.Set(all, 0)
		synctest.Wait()
		if err := k.Relay(t.Context(), nextUplink); err == nil {
			t.Error("a standby relays")
		}
		k.Set(all, h.now()+time.Minute)
		synctest.Wait()
		if got, want := k.Uplinks(), []Uplink{{VIP: all[0].Addr(), MAC: fence.MAC{2, 0, 0, 0, 0, 2}}}; !slices.Equal(got, want) {
			t.Errorf("uplinks %v, want %v", got, want)
		}
		h.take()
		if err := k.RelayFlows(t.Context(), slot.Default); err == nil {
			t.Error("it relays flows without a relay")
		}
		if err := errors.Join(k.Relay(t.Context(), nextUplink), k.RelayFlows(t.Context(), slot.Default)); err != nil {
			t.Fatal(err)
		}
		h.expect(t, "relay-new [10.9.0.100] by eth0 to 99", "relay-flows")
		k.Set(all, 0)
		h.expect(t, "relay-all [10.9.0.100]", "shut", "remove 10.9.0.100/32@eth0")
		time.Sleep(relayTime - time.Millisecond)
		h.expect(t)
		time.Sleep(2 * time.Millisecond)
		h.expect(t, "relay-end")
	})
}

// TestRelayEndsWithANewLease checks that an owner that ends up renewing its lease handles all packets
// again.
func TestRelayEndsWithANewLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		k, stop := h.relaying(t, false)
		defer stop()
		all := addresses("10.9.0.100/32@eth0")
		k.Set(all, 0)
		synctest.Wait()
		k.Set(all, h.now()+time.Minute)
		synctest.Wait()
		if err := k.Relay(t.Context(), nextUplink); err != nil {
			t.Fatal(err)
		}
		h.take()
		k.Set(all, h.now()+2*time.Minute)
		if got := h.take("announce", "permit"); len(got) == 0 || got[0] != "relay-end" {
			t.Errorf("after the renewal: %q", got)
		}
	})
}

// TestReceive checks that only a prepared host admits relayed packets, and that it ends its own relay
// first.
func TestReceive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		k, stop := h.relaying(t, true)
		defer stop()
		all := addresses("10.9.0.100/32@eth0")
		k.Set(all, 0)
		synctest.Wait()
		if _, err := k.Receive(t.Context(), nextUplink); err == nil {
			t.Error("a standby admits relayed packets")
		}
		k.Prepare(h.now() + 500*time.Millisecond)
		h.take()
		own, err := k.Receive(t.Context(), nextUplink)
		if err != nil {
			t.Fatal(err)
		}
		if want := (Uplink{VIP: all[0].Addr(), MAC: fence.MAC{2, 0, 0, 0, 0, 2}}); len(own) != 1 || own[0] != want {
			t.Errorf("got %v, want %v", own, want)
		}
		h.expect(t, "relay-end", "receive from 99 for 500ms")
		k.Prepare(0)
		h.expect(t, "shut")
	})
}

func TestAddressesOutlastTheRelay(t *testing.T) {
	const lease = 300 * time.Millisecond
	for name, c := range map[string]struct {
		then func(*fakeHost, *Keeper)
		stay time.Duration
	}{
		"the lease is late":   {func(*fakeHost, *Keeper) {}, lease + relayTime},
		"the move has failed": {func(_ *fakeHost, k *Keeper) { k.Prepare(0) }, lease + relayTime},
		"the lease has come and gone": {func(h *fakeHost, k *Keeper) {
			k.Hold(slot.Default, h.now()+lease)
			synctest.Wait()
			k.Hold(slot.Default, 0)
		}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost()
			k, stop := h.relaying(t, false)
			defer stop()
			k.Set(addresses("10.9.0.100/32@eth0"), 0)
			synctest.Wait()

			began := time.Now()
			k.Prepare(h.now() + lease)
			synctest.Wait()
			if _, err := k.Receive(t.Context(), nextUplink); err != nil {
				t.Fatal(err)
			}

			c.then(h, k)
			for synctest.Wait(); k.Status().HeldCount > 0 && time.Since(began) < time.Minute; synctest.Wait() {
				time.Sleep(10 * time.Millisecond)
			}
			if stayed := time.Since(began); stayed != c.stay {
				t.Errorf("%s: the address has stayed for %v, want %v", name, stayed, c.stay)
			}
		})
	}
}

// TestReceiveAwaitsIPv6 checks that a host admits no relayed packets that its kernel would lose, and that
// it does not use up the lease of the former owner.
func TestReceiveAwaitsIPv6(t *testing.T) {
	for _, c := range []struct {
		vip         string
		late, takes time.Duration
		err         error
	}{
		{"2001:db8::100/128@eth0", 20 * time.Millisecond, 20 * time.Millisecond, nil},
		{"2001:db8::100/128@eth0", time.Hour, 100 * time.Millisecond, errNotDelivered},
		{"10.9.0.100/32@eth0", time.Hour, 0, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost()
			h.delivers = time.Now().Add(c.late)
			k, stop := h.relaying(t, false)
			defer stop()
			all := addresses(c.vip)
			k.Set(all, 0)
			synctest.Wait()
			k.Prepare(h.now() + 400*time.Millisecond)
			h.take()
			began := time.Now()
			_, err := k.Receive(t.Context(), []Uplink{{VIP: all[0].Addr(), MAC: nextUplink[0].MAC}})
			took, did := time.Since(began), h.take()
			if !errors.Is(err, c.err) || took != c.takes || (len(did) > 0) != (err == nil) {
				t.Errorf("%+v: error %v after %s, with the operations %q", c, err, took, did)
			}
		})
	}
}

// TestRealServersDoNotReceive checks that a director that is also a real server admits no relayed
// packets, because it could not tell them from those for its real server.
func TestRealServersDoNotReceive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		k, stop := h.relaying(t, false)
		defer stop()
		all := addresses("10.9.0.100/32@eth0")
		k.Set(all, 0)
		k.SetRealServer(RealServer{VIPs: []netip.Addr{all[0].Addr()}})
		time.Sleep(time.Second)
		k.Prepare(h.now() + time.Second)
		synctest.Wait()
		if _, err := k.Receive(t.Context(), nextUplink); !errors.Is(err, errRealServer) {
			t.Errorf("got the error %v, want %v", err, errRealServer)
		}
	})
}
