package vip

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// killedOwner leaves vip4 on the host, behind a shut fence.
func killedOwner(t *testing.T) *fakeHost {
	h := newHost()
	k, stop := h.keeper(t, t.TempDir())
	own(h, k, time.Second, addresses(vip4)...)
	h.refuse["remove"] = errRefused
	stop()
	delete(h.refuse, "remove")
	return h
}

// With an emptied data directory, the next process has no record, and no VIPs until it has joined a cluster.
func TestNextProcessWithoutARecord(t *testing.T) {
	for _, renewed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			h := killedOwner(t)
			k, stop := h.keeper(t, t.TempDir())
			defer stop()
			k.Set(nil, 0)
			synctest.Wait()
			if !h.has(vip4) {
				t.Fatal("an address that is not in the record was removed")
			}
			for began := time.Now(); time.Since(began) < 2*maxAddressLifetime; time.Sleep(100 * time.Millisecond) {
				if h.has(vip4) && h.open("10.9.0.100") && time.Since(began) < maxAddressLifetime {
					t.Fatalf("the VIP that was left behind passes the fence after %v", time.Since(began))
				}
				if renewed { // so it is another program's
					h.mu.Lock()
					h.addresses[address(vip4)] = time.Now().Add(addressLifetime)
					h.mu.Unlock()
				}
			}
			if !h.open("10.9.0.100") {
				t.Errorf("renewed %v: the address stays behind the fence", renewed)
			}
		})
	}
}

// The next process may also form a cluster of its own, and get that one's lease.
func TestLeftoverAndTheLeaseOfAnEmptyCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := killedOwner(t)
		k, stop := h.keeper(t, t.TempDir())
		defer stop()
		var open time.Duration
		for range 100 {
			k.Set(nil, h.now()+time.Second)
			time.Sleep(100 * time.Millisecond)
			if h.has(vip4) && h.open("10.9.0.100") {
				open += 100 * time.Millisecond
			}
		}
		if open > 0 {
			t.Errorf("the VIP that was left behind passes the fence for %v", open)
		}
		if !k.Status().Owner {
			t.Error("not the owner after the VIP has expired")
		}
	})
}

func TestReleaseWithoutARecordKeepsALeftoverFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := killedOwner(t)
		err := release(t.TempDir(), backend{fence: h, network: h, routeWriter: &fakeRoutes{}})
		if err == nil || h.open("10.9.0.100") {
			t.Errorf("the VIP passes: %v; release returned %v", h.open("10.9.0.100"), err)
		}
		time.Sleep(maxAddressLifetime)
		if err := release(t.TempDir(), backend{fence: h, network: h, routeWriter: &fakeRoutes{}}); err != nil || !h.open("10.9.0.100") {
			t.Errorf("the fence stays after the VIP has expired: %v", err)
		}
	})
}

// realServerWithoutARecord starts a second process on a standby that is a real server for vip4.
func realServerWithoutARecord(t *testing.T) (*fakeHost, *Keeper, func()) {
	h, r := newHost(), RealServer{VIPs: []netip.Addr{address(vip4).Addr()}}
	k, stop := h.keeper(t, t.TempDir())
	k.SetRealServer(r)
	k.Set(addresses(vip4), 0)
	time.Sleep(time.Second)
	stop()
	if !h.has("10.9.0.100/32@lo") {
		t.Fatal("no real server")
	}
	h.covered = fence.Slots{} // with a BPF fence, Covered finds only addresses that expire
	h.take()
	k, stop = h.keeper(t, t.TempDir())
	k.SetRealServer(r)
	return h, k, stop
}

func TestRealServerWithoutARecordStaysCovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, k, stop := realServerWithoutARecord(t)
		defer stop()
		if h.open("10.9.0.100") {
			t.Errorf("the VIP on lo is not covered: %q", h.take())
		}
		k.Set(addresses(vip4), 0)
		time.Sleep(time.Second)
		for _, op := range h.take() {
			if op == "remove 10.9.0.100/32@lo" {
				t.Error(op)
			}
		}
	})
}

func TestAddressesOfGroupsDoNotLookLikeVIPs(t *testing.T) {
	h := newHost()
	h.links[host.GroupLink] = host.Link{Name: host.GroupLink, Index: 9}
	for _, a := range addresses(vip4, "192.0.2.1/32@"+host.GroupLink) {
		h.addresses[a] = time.Now().Add(addressLifetime)
	}
	seen, _ := h.Read()
	if got := expiringAddresses(seen); !slices.Equal(got, []netip.Addr{address(vip4).Addr()}) {
		t.Errorf("%v look like VIPs", got)
	}
}

// The VIP moves into a group soon after the start of the agent.
func TestGroupAddressIsNoLeftover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		h.links[host.GroupLink] = host.Link{Name: host.GroupLink, Index: 9}
		k, stop := h.keeper(t, t.TempDir())
		defer stop()
		k.Set(addresses(vip4), 0)
		time.Sleep(time.Second)
		var shut time.Duration
		for range 300 {
			h.mu.Lock()
			h.addresses[address("10.9.0.100/32@"+host.GroupLink)] = time.Now().Add(3 * time.Second)
			h.mu.Unlock()
			h.changed()
			k.Set(nil, 0)
			time.Sleep(100 * time.Millisecond)
			if !h.open("10.9.0.100") {
				shut += 100 * time.Millisecond
			}
		}
		if shut > 0 {
			t.Errorf("the group's address is fenced for %v", shut)
		}
	})
}

type unreadableFence struct{ packetFence }

func (unreadableFence) Covered() ([]netip.Addr, error) { return nil, errRefused }

func TestReleaseKeepsAFenceThatItCannotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := killedOwner(t)
		if err := release(t.TempDir(), backend{fence: unreadableFence{h}, network: h, routeWriter: &fakeRoutes{}}); err == nil || h.open("10.9.0.100") {
			t.Errorf("%v, and the VIP passes: %v", err, h.open("10.9.0.100"))
		}
	})
}
