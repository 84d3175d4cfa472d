package vip

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
)

// TestRealServer checks the order of the steps on a standby that becomes a real server: ARP, fence,
// address. The address survives role changes and the keeper's shutdown.
func TestRealServer(t *testing.T) {
	var fake *fakeHost
	bubble(t, func(h *fakeHost, _ string) { fake = h }, func(h *fakeHost, k *Keeper) {
		all := addresses(vip4, vip6)
		k.Set(all, 0)
		synctest.Wait()
		time.Sleep(2 * minScanInterval)
		synctest.Wait()
		h.expect(t, "build []", "cover [10.9.0.100 2001:db8::100] not []")
		k.SetRealServer(RealServer{VIPs: []netip.Addr{netip.MustParseAddr("10.9.0.99"), all[0].Addr()}, Directors: []fence.MAC{{2, 1}}})
		h.expect(t, "hide eth0", "admit [10.9.0.100]") // the other address is not a VIP
		time.Sleep(2 * minScanInterval)
		h.expect(t, "add 10.9.0.100/32@lo")
		own(h, k, time.Minute, all...)
		k.Set(all, 0)
		synctest.Wait()
		if !h.has("10.9.0.100/32@lo") || h.has(vip4) || k.Status().ErrorCount > 0 {
			t.Errorf("standby again: %v; %s", h.addresses, messages(k))
		}
	})
	if !fake.has("10.9.0.100/32@lo") {
		t.Errorf("the real server lost its address with the keeper: %v", fake.addresses)
	}
}

func TestReleaseLeavesTheRealServer(t *testing.T) {
	local := onLoopback(address(vip4).Addr())
	h, dir := released(t, address(vip4), local)
	h.byHand(local.String()) // without a lifetime
	if err := release(dir, backend{fence: h, network: h, routeWriter: &fakeRoutes{}}); err != nil {
		t.Fatal(err)
	}
	if h.has(vip4) || !h.has(local.String()) || h.covered == nil {
		t.Errorf("left: %v, fence %v", h.addresses, h.covered)
	}
}

// TestNoRealServerWithoutAFence checks that a standby whose fence is off gets no VIP on lo, and that
// neither does one whose interface would answer ARP for it.
func TestNoRealServerWithoutAFence(t *testing.T) {
	for _, refuse := range []string{"admit", "hide"} {
		t.Run(refuse, func(t *testing.T) {
			bubble(t, func(h *fakeHost, _ string) { h.refuse[refuse] = errRefused }, func(h *fakeHost, k *Keeper) {
				k.SetRealServer(RealServer{VIPs: []netip.Addr{address(vip4).Addr()}})
				k.Set(addresses(vip4), 0)
				time.Sleep(3 * maxScanInterval)
				synctest.Wait()
				if h.has("10.9.0.100/32@lo") || k.Status().ErrorCount == 0 {
					t.Errorf("addresses %v, errors %q", h.addresses, messages(k))
				}
			})
		})
	}
}

// TestRefusedLoopbackAddress checks that the keeper does not scan the host all the time while the
// kernel refuses an address on lo, as it does for IPv6 if lo has disable_ipv6.
func TestRefusedLoopbackAddress(t *testing.T) {
	bubble(t, func(h *fakeHost, _ string) { h.refuse["add"] = errRefused }, func(h *fakeHost, k *Keeper) {
		k.SetRealServer(RealServer{VIPs: []netip.Addr{address(vip4).Addr()}})
		k.Set(addresses(vip4), 0)
		time.Sleep(maxScanInterval)
		h.take()
		time.Sleep(10 * scanRetry)
		synctest.Wait()
		if tries := len(h.take()); tries < 5 || tries > 11 || k.Status().ErrorCount == 0 {
			t.Errorf("%d attempts in %s, errors %q", tries, 10*scanRetry, messages(k))
		}
	})
}

// TestOwnerOnLoopback checks that a VIP whose interface is lo belongs to the owner alone, even if the
// host is a real server for it.
func TestOwnerOnLoopback(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		v := address("10.9.0.100/32@lo")
		k.allow = []netip.Prefix{v.Prefix}
		k.SetRealServer(RealServer{VIPs: []netip.Addr{v.Addr()}})
		own(h, k, time.Minute, v)
		time.Sleep(3 * addressLifetime)
		synctest.Wait()
		if !h.has(v.String()) || k.Status().HeldCount != 1 || k.Status().ErrorCount > 0 {
			t.Errorf("the owner has %v; %s", h.addresses, messages(k))
		}
		k.Set([]Address{v}, 0)
		synctest.Wait()
		if h.has(v.String()) {
			t.Error("a standby still has the VIP")
		}
	})
}
