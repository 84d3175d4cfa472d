package vip

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

const (
	vip4 = "10.9.0.100/32@eth0"
	vip6 = "2001:db8::100/128@eth0"
)

// bubble runs a test with a host and a keeper in a synctest bubble.
func bubble(t *testing.T, prepare func(h *fakeHost, dir string), test func(h *fakeHost, k *Keeper)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		h, dir := newHost(), t.TempDir()
		if prepare != nil {
			prepare(h, dir)
		}
		k, stop := h.keeper(t, dir)
		defer stop()
		test(h, k)
	})
}

// own makes the keeper the owner of all for d and waits until it is idle.
func own(h *fakeHost, k *Keeper, d time.Duration, all ...Address) {
	k.Set(all, 0) // as a standby
	synctest.Wait()
	k.Set(all, h.now()+d)
	synctest.Wait()
}

func messages(k *Keeper) string {
	var all []string
	for _, e := range k.Status().Errors {
		all = append(all, e.Object+": "+e.Message)
	}
	return strings.Join(all, "\n")
}

func TestOrder(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		h.expect(t, "build []")
		all := addresses(vip4, vip6)
		k.Set(all, 0)
		h.expect(t, "cover [10.9.0.100 2001:db8::100] not []")
		if h.open("10.9.0.100") {
			t.Error("a standby's fence is open")
		}
		time.Sleep(2 * minScanInterval)
		k.Set(all, h.now()+300*time.Millisecond)
		h.expect(t, "permit 270ms", "add "+vip6, "add "+vip4) // IPv6 first, because the kernel takes longer for it
		if s := k.Status(); !s.Owner || s.Fence != FenceOpen || s.HeldCount != 2 || s.ErrorCount != 0 {
			t.Errorf("owner: %+v", s)
		}
		time.Sleep(permitInterval / 2)
		k.Set(all, h.now()+300*time.Millisecond)
		h.expect(t) // the permit lasts long enough
		time.Sleep(130 * time.Millisecond)
		h.expect(t, "permit 174ms") // for the newest lease, although no further renewal came
		time.Sleep(permitInterval)
		k.Set(all, h.now()+300*time.Millisecond)
		h.expect(t, "permit 270ms")
		k.Set(all, 0)
		h.expect(t, "shut", "remove "+vip4, "remove "+vip6)
		if s := k.Status(); s.Owner || s.Fence != FenceShut || s.HeldCount != 0 {
			t.Errorf("standby: %+v", s)
		}
	})
}

// TestTakesOverWithoutAScan checks that a new owner reuses a recent scan and scans again after the
// fence is open. If the host may have changed, it scans first.
func TestTakesOverWithoutAScan(t *testing.T) {
	for _, hinted := range []bool{false, true} {
		t.Run(fmt.Sprintf("hinted %t", hinted), func(t *testing.T) {
			bubble(t, nil, func(h *fakeHost, k *Keeper) {
				all := addresses(vip4)
				k.Set(all, 0)
				synctest.Wait()
				time.Sleep(maxScanInterval / 2)
				synctest.Wait()
				h.mu.Lock()
				h.delay["scan"] = 100 * time.Millisecond
				h.mu.Unlock()
				if hinted {
					k.mu.Lock()
					k.hostChanged = true
					k.mu.Unlock()
				}
				k.Set(all, h.now()+time.Minute)
				synctest.Wait()
				if open := h.open("10.9.0.100") && h.has(vip4); open == hinted {
					t.Errorf("open %t before the scan", open)
				}
				time.Sleep(time.Second)
				if !h.open("10.9.0.100") || k.Status().ErrorCount != 0 {
					t.Errorf("%+v", k.Status())
				}
			})
		})
	}
}

// TestPrepare checks that a prepared host has the VIPs behind a shut fence before it has the lease.
func TestPrepare(t *testing.T) {
	t.Run("then own", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			all := addresses(vip4, vip6)
			k.Set(all, 0)
			time.Sleep(2 * minScanInterval)
			h.take()
			k.Prepare(h.now() + 300*time.Millisecond)
			if ops := h.take(); !slices.Equal(ops, []string{"add " + vip6, "add " + vip4}) {
				t.Errorf("ops %v", ops)
			}
			if s := k.Status(); !s.Prepared || s.MayServe() || s.Fence != FenceShut || h.open("10.9.0.100") {
				t.Errorf("prepared: %+v", s)
			}
			h.mu.Lock()
			h.delay["scan"] = 50 * time.Millisecond
			h.mu.Unlock()
			h.changed() // its own changes do not cause a scan yet
			time.Sleep(100 * time.Millisecond)
			k.Set(all, h.now()+300*time.Millisecond)
			h.expect(t, "permit 270ms")
			time.Sleep(60 * time.Millisecond)
			h.take()
			if s := k.Status(); s.Prepared || !s.Owner || s.HeldCount != 2 {
				t.Errorf("owner: %+v", s)
			}
			k.Set(all, 0) // before the prepared time ends
			h.expect(t, "shut", "remove "+vip4, "remove "+vip6)
			time.Sleep(time.Second)
			h.expect(t)
		})
	})
	t.Run("the lease comes during a check of the fence", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			all := addresses(vip4)
			k.Set(all, 0)
			time.Sleep(2 * minScanInterval)
			h.take()
			k.Prepare(h.now() + 300*time.Millisecond)
			h.expect(t, "add "+vip4)
			h.changed()
			time.Sleep(2 * minScanInterval)
			h.take()
			h.mu.Lock()
			h.delay["check"], h.delay["scan"] = 2*time.Millisecond, 50*time.Millisecond
			h.mu.Unlock()
			time.Sleep(preparedCheckInterval + time.Millisecond)
			k.Set(all, h.now()+300*time.Millisecond)
			time.Sleep(preparedCheckInterval)
			if !h.open("10.9.0.100") {
				t.Error("the takeover waits for a scan")
			}
		})
	})
	t.Run("in vain", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			k.Set(addresses(vip4), 0)
			time.Sleep(2 * minScanInterval)
			h.take()
			k.Prepare(h.now() + 300*time.Millisecond)
			time.Sleep(301 * time.Millisecond)
			h.expect(t, "add "+vip4, "remove "+vip4)
			if s := k.Status(); s.Prepared || s.ErrorCount != 0 {
				t.Errorf("%+v", s)
			}
		})
	})
	t.Run("the lease comes during the preparation", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			var all []Address
			for i := range 2 * maxBatch {
				all = append(all, address(fmt.Sprintf("10.9.0.%d/32@eth0", 20+i)))
			}
			k.Set(all, 0)
			time.Sleep(2 * minScanInterval)
			h.take()
			h.mu.Lock()
			h.delay["add"] = time.Millisecond
			h.mu.Unlock()
			k.Prepare(h.now() + 300*time.Millisecond)
			time.Sleep(time.Millisecond)
			k.Set(all, h.now()+300*time.Millisecond)
			time.Sleep(3 * maxBatch * time.Millisecond)
			if at := slices.IndexFunc(h.take(), func(op string) bool { return strings.HasPrefix(op, "permit") }); at != maxBatch {
				t.Errorf("the fence was opened after %d addresses, not %d", at, maxBatch)
			}
			if s := k.Status(); !s.Owner || s.HeldCount != len(all) {
				t.Errorf("%+v", s)
			}
		})
	})
	t.Run("the fence is removed", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			k.Set(addresses(vip4), 0)
			time.Sleep(2 * minScanInterval)
			h.take()
			h.mu.Lock()
			h.delay["add"] = 10 * time.Millisecond
			h.mu.Unlock()
			k.Prepare(h.now() + 15*time.Millisecond)
			time.Sleep(5 * time.Millisecond)
			h.flush()
			time.Sleep(5 * time.Millisecond)
			h.expect(t, "add "+vip4, "remove "+vip4, "build [10.9.0.100]")
		})
	})
	t.Run("the fence was removed before", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			k.Set(addresses(vip4), 0)
			time.Sleep(2 * minScanInterval)
			h.take()
			h.flush()
			k.Prepare(h.now() + 300*time.Millisecond)
			h.expect(t, "build [10.9.0.100]")
			if s := k.Status(); !s.Prepared || s.HeldCount != 0 || s.MayServe() {
				t.Errorf("the status claims a preparation that will not happen: %+v", s)
			}
			time.Sleep(distrustTime)
			h.take()
			k.Prepare(h.now() + 300*time.Millisecond)
			h.expect(t, "add "+vip4)
		})
	})
	t.Run("the fence is removed after the preparation", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			k.Set(addresses(vip4), 0)
			time.Sleep(2 * minScanInterval)
			k.Prepare(h.now() + 300*time.Millisecond)
			time.Sleep(5 * minScanInterval)
			h.take()
			h.flush()
			time.Sleep(preparedCheckInterval)
			h.expect(t, "remove "+vip4, "build [10.9.0.100]")
		})
	})
	t.Run("without a fence", func(t *testing.T) {
		bubble(t, func(h *fakeHost, _ string) { h.fenceless = true }, func(h *fakeHost, k *Keeper) {
			k.Set(addresses(vip4), 0)
			synctest.Wait()
			h.take()
			k.Prepare(h.now() + 300*time.Millisecond)
			h.expect(t)
		})
	})
}

// TestShutIsPublishedBeforeAddressesGo checks that the agent need not wait for the removal of
// hundreds of addresses.
func TestShutIsPublishedBeforeAddressesGo(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		all := addresses(vip4)
		own(h, k, time.Hour, all...)
		h.mu.Lock()
		h.delay["remove"] = time.Second
		h.mu.Unlock()
		k.Set(all, 0)
		synctest.Wait()
		if s := k.Status(); s.Owner || s.Fence != FenceShut || s.HeldCount != 1 {
			t.Errorf("%+v", s)
		}
		time.Sleep(2 * time.Second)
		if s := k.Status(); s.HeldCount != 0 {
			t.Errorf("%+v", s)
		}
	})
}

func TestEndsWithoutAnotherSet(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		own(h, k, 300*time.Millisecond, addresses(vip4)...)
		h.take()
		time.Sleep(290 * time.Millisecond)
		if !h.open("10.9.0.100") {
			t.Error("the fence is shut long before the lease ends")
		}
		time.Sleep(10 * time.Millisecond)
		if h.open("10.9.0.100") {
			t.Error("the fence is open after the lease has ended")
		}
		h.expect(t, "permit 36ms", "shut", "remove "+vip4)
	})
}

func TestStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		k, stop := h.keeper(t, t.TempDir())
		own(h, k, time.Minute, addresses(vip4)...)
		h.take()
		stop()
		h.expect(t, "shut", "remove "+vip4)
		if h.covered == nil {
			t.Error("the fence is gone")
		}
	})
}

// TestPermitEndsWithTheLease delays the keeper, or the kernel, while a permit is granted.
func TestPermitEndsWithTheLease(t *testing.T) {
	const lease = 300 * time.Millisecond
	for _, what := range []string{"wall", "permit"} { // after the wall clock was read; in the kernel
		for _, delay := range []time.Duration{0, time.Millisecond, lease / 2, 2 * lease} {
			t.Run(fmt.Sprint(what, " ", delay), func(t *testing.T) {
				bubble(t, nil, func(h *fakeHost, k *Keeper) {
					all := addresses(vip4)
					own(h, k, lease, all...)
					h.mu.Lock()
					h.delay[what] = delay
					h.mu.Unlock()
					time.Sleep(lease / 3)
					until := time.Now().Add(lease)
					k.Set(all, h.now()+lease)
					time.Sleep(10 * lease)
					h.mu.Lock()
					defer h.mu.Unlock()
					if late := h.permits[0].end.Sub(until.Round(0)); late > 0 {
						t.Errorf("the fence stays open until %v after the lease", late)
					}
					if _, there := h.addresses[all[0]]; there {
						t.Error("the address stays")
					}
				})
			})
		}
	}
}

func TestWallClockIsSet(t *testing.T) {
	for _, by := range []time.Duration{time.Hour, -time.Hour} {
		t.Run(by.String(), func(t *testing.T) {
			bubble(t, nil, func(h *fakeHost, k *Keeper) {
				const lease = 300 * time.Millisecond
				own(h, k, lease, addresses(vip4)...)
				h.take()
				h.step(by)
				if h.open("10.9.0.100") != (by < 0) {
					t.Error("a permit ends by the wall clock, and by its length if that is set back")
				}
				time.Sleep(lease / 3)
				k.Set(addresses(vip4), h.now()+lease)
				h.expect(t, "permit 270ms")
				if !h.open("10.9.0.100") || !k.Status().Owner {
					t.Errorf("no owner after the next renewal: %+v", k.Status())
				}
			})
		})
	}
}

// TestSlowNetwork simulates another program that holds the kernel's RTNL lock.
func TestSlowNetwork(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		all := addresses(vip4)
		own(h, k, 300*time.Millisecond, all...)
		h.mu.Lock()
		h.delay["scan"] = time.Hour
		h.mu.Unlock()
		for range 100 {
			k.Set(all, h.now()+300*time.Millisecond)
			time.Sleep(100 * time.Millisecond)
			if !h.open("10.9.0.100") {
				t.Fatal("the permit was not renewed")
			}
		}
		k.Set(all, 0)
		synctest.Wait()
		if h.open("10.9.0.100") {
			t.Error("the fence is not shut while the network is slow")
		}
		h.mu.Lock()
		delete(h.delay, "scan")
		h.mu.Unlock()
		time.Sleep(time.Hour)
		if h.has(vip4) {
			t.Error("the address is there still")
		}
	})
}

func TestFenceComesBeforeAddresses(t *testing.T) {
	bubble(t, func(h *fakeHost, _ string) { h.refuse["build"] = errRefused }, func(h *fakeHost, k *Keeper) {
		own(h, k, time.Minute, addresses(vip4)...)
		if h.has(vip4) || k.Status().Owner {
			t.Errorf("owner without a fence: %+v", k.Status())
		}
		if !strings.Contains(messages(k), "fence: refused") {
			t.Errorf("errors: %s", messages(k))
		}
		h.mu.Lock()
		delete(h.refuse, "build")
		h.mu.Unlock()
		time.Sleep(scanRetry + 2*minScanInterval) // time for the fence, the record and the address
		synctest.Wait()
		if !h.has(vip4) || !k.Status().Owner || k.Status().ErrorCount != 0 {
			t.Errorf("no owner once the kernel takes the fence: %+v", k.Status())
		}
	})
}

// TestFenceOffIsReportedOnceItIs checks that the state is unknown while the shut fence of an
// earlier process may be left.
func TestFenceOffIsReportedOnceItIs(t *testing.T) {
	bubble(t, func(h *fakeHost, _ string) { h.fenceless, h.refuse["build"] = true, errRefused }, func(h *fakeHost, k *Keeper) {
		own(h, k, time.Minute, addresses(vip4)...)
		if s := k.Status(); s.Owner || s.Fence != FenceUnknown || !strings.Contains(messages(k), "fence: refused") {
			t.Errorf("%+v", s)
		}
		h.mu.Lock()
		delete(h.refuse, "build")
		h.mu.Unlock()
		time.Sleep(scanRetry + 2*minScanInterval)
		synctest.Wait()
		if s := k.Status(); !s.Owner || s.Fence != FenceOff || s.ErrorCount != 0 {
			t.Errorf("%+v", s)
		}
	})
}

func TestRepairs(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		all := addresses(vip4, vip6)
		own(h, k, time.Hour, all...)
		time.Sleep(2 * minScanInterval)
		h.take()
		h.mu.Lock()
		delete(h.addresses, all[0])
		h.mu.Unlock()
		h.changed()
		time.Sleep(minScanInterval)
		h.expect(t, "add "+vip4)

		h.flush()
		time.Sleep(maxScanInterval)
		got := h.take("announce", "renew")
		if len(got) != 2 || got[0] != "build [10.9.0.100 2001:db8::100]" || !strings.HasPrefix(got[1], "permit 53m5") {
			t.Errorf("after the fence was removed: %v", got)
		}
		if s := k.Status(); s.AddressesRepaired != 1 || s.FenceRebuilt != 1 || !s.Owner {
			t.Errorf("%+v, want one repair of each", s)
		}
	})
}

// TestEndsEarlyWithoutAFence checks that the addresses are removed before the lease ends if the
// fence is unreliable. Without a fence only this process stops the traffic.
func TestEndsEarlyWithoutAFence(t *testing.T) {
	const lease = 300 * time.Millisecond
	gone := func(t *testing.T, h *fakeHost, k *Keeper) {
		t.Helper()
		synctest.Wait()
		if s := k.Status(); h.has(vip4) || s.MayServe() || s.FenceRebuilt != 1 {
			t.Errorf("has the address: %t; %+v, want no owner and the fence rebuilt once", h.has(vip4), s)
		}
	}
	stillOwner := func(t *testing.T, k *Keeper) {
		t.Helper()
		synctest.Wait()
		if s := k.Status(); !s.Owner || s.FenceRebuilt != 1 {
			t.Errorf("%+v, want an owner and the fence rebuilt once", s)
		}
	}
	addressFirst := func(t *testing.T, ops []string) {
		t.Helper()
		if want := []string{"remove " + vip4, "build [10.9.0.100]"}; !slices.Equal(ops, want) {
			t.Errorf("%q, want %q", ops, want)
		}
	}
	t.Run("just removed", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			own(h, k, lease, addresses(vip4)...)
			time.Sleep(lease - 2*earlyRelease)
			h.take()
			h.flush()
			time.Sleep(earlyRelease)
			gone(t, h, k)
			addressFirst(t, h.take("announce"))
			h.changed()
			time.Sleep(earlyRelease / 2)
			h.expect(t) // the released lease is not used again
			k.Set(addresses(vip4), h.now()+lease)
			synctest.Wait()
			if !h.has(vip4) || !h.open("10.9.0.100") || !k.Status().Owner {
				t.Errorf("a renewal makes no owner: %+v", k.Status())
			}
		})
	})
	// rebuilt removes the fence of an owner and then renews the lease at the given intervals.
	rebuilt := func(t *testing.T, h *fakeHost, k *Keeper, renewals int) {
		t.Helper()
		all := addresses(vip4)
		own(h, k, lease, all...)
		h.flush()
		for range renewals {
			time.Sleep(lease / 3)
			k.Set(all, h.now()+lease)
		}
		stillOwner(t, k)
	}
	t.Run("removed and rebuilt before", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			rebuilt(t, h, k, 10)
			time.Sleep(lease - earlyRelease)
			gone(t, h, k)
		})
	})
	t.Run("the lease is withdrawn", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			rebuilt(t, h, k, 1)
			h.take()
			k.Set(addresses(vip4), 0)
			gone(t, h, k)
			addressFirst(t, h.take("announce"))
		})
	})
	t.Run("long ago", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			rebuilt(t, h, k, 110)
			time.Sleep(lease - earlyRelease/2)
			stillOwner(t, k)
		})
	})
	t.Run("at the end itself", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			own(h, k, lease, addresses(vip4)...)
			time.Sleep(lease - earlyCheckInterval/2)
			h.take()
			h.flush()
			time.Sleep(earlyCheckInterval / 2)
			gone(t, h, k)
			addressFirst(t, h.take("announce", "shut"))
		})
	})
	t.Run("after the first check", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			own(h, k, lease, addresses(vip4)...)
			time.Sleep(lease - earlyRelease + earlyCheckInterval/2)
			h.take()
			h.flush()
			time.Sleep(earlyCheckInterval / 2)
			gone(t, h, k)
			addressFirst(t, h.take("announce"))
		})
	})
	t.Run("during a scan", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			own(h, k, lease, addresses(vip4)...)
			time.Sleep(lease - 2*earlyRelease)
			h.take()
			h.flush()
			h.mu.Lock()
			h.delay["scan"] = earlyRelease + removalGrace/2
			h.mu.Unlock()
			h.changed()
			time.Sleep(earlyRelease + removalGrace/2)
			synctest.Wait()
			if h.has(vip4) {
				t.Error("the address stays")
			}
			time.Sleep(time.Second)
			addressFirst(t, h.take("announce"))
			gone(t, h, k)
		})
	})
	t.Run("renewed while it asks", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			all := addresses(vip4)
			own(h, k, lease, all...)
			time.Sleep(lease - 2*earlyRelease)
			h.take()
			h.flush()
			h.mu.Lock()
			h.delay["check"] = earlyRelease / 4
			h.mu.Unlock()
			time.Sleep(earlyRelease + earlyRelease/8)
			k.Set(all, h.now()+lease)
			time.Sleep(earlyRelease)
			synctest.Wait()
			if s := k.Status(); !s.Owner || !h.has(vip4) || !h.open("10.9.0.100") || s.FenceRebuilt != 1 {
				t.Errorf("%+v, want an owner and the fence rebuilt once", s)
			}
			if ops := h.take("announce"); slices.Contains(ops, "remove "+vip4) {
				t.Errorf("%q", ops)
			}
		})
	})
	t.Run("the fence does not respond", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			own(h, k, lease, addresses(vip4)...)
			h.mu.Lock()
			h.refuse["check"] = errRefused
			h.delay["shut"], h.delay["build"] = time.Second, time.Second
			h.mu.Unlock()
			time.Sleep(lease - earlyRelease)
			synctest.Wait()
			if h.has(vip4) {
				t.Error("the address waits for the fence")
			}
		})
	})
	t.Run("and the kernel does nothing about addresses", func(t *testing.T) {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			own(h, k, lease, addresses(vip4)...)
			time.Sleep(lease - 2*earlyRelease)
			h.flush()
			h.mu.Lock()
			h.delay["scan"], h.delay["remove"] = time.Second, time.Second
			h.mu.Unlock()
			h.changed()
			time.Sleep(earlyRelease + removalGrace)
			synctest.Wait()
			if h.open("10.9.0.100") || k.Status().MayServe() {
				t.Errorf("no fence: %+v", k.Status())
			}
			time.Sleep(3 * time.Second)
			gone(t, h, k)
		})
	})
}

func TestLifetimesAreRenewed(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		own(h, k, time.Hour, addresses(vip4)...)
		for range 200 {
			time.Sleep(100 * time.Millisecond)
			if !h.has(vip4) {
				t.Fatal("the address ended")
			}
		}
		if got := len(h.take("announce")); got > 15 {
			t.Errorf("%d ops in 20 s", got)
		}
	})
}

func TestNextProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, dir := newHost(), t.TempDir()
		k, stop := h.keeper(t, dir)
		own(h, k, time.Hour, addresses(vip4)...)
		h.refuse["remove"] = errRefused // like a killed process
		stop()
		delete(h.refuse, "remove")
		h.covered = nil
		h.take()
		_, stop = h.keeper(t, dir)
		h.expect(t, "build [10.9.0.100]", "remove "+vip4)
		stop()
	})
}

// TestNextProcessLeavesTheHostsOwn checks that a host stays reachable if its own address is a VIP
// by mistake, even after a restart.
func TestNextProcessLeavesTheHostsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, dir := newHost(), t.TempDir()
		k, stop := h.keeper(t, dir)
		own(h, k, time.Hour, addresses(vip4, "10.9.0.11/32@eth0")...)
		stop()
		h.covered = nil
		h.take()
		_, stop = h.keeper(t, dir)
		h.expect(t, "build [10.9.0.100]")
		stop()
	})
}

func TestRecordComesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		dir := filepath.Join(t.TempDir(), "data")
		k, stop := h.keeper(t, dir)
		own(h, k, time.Minute, addresses(vip4)...)
		if h.has(vip4) || !strings.Contains(messages(k), "record: write the ownership record of VIPs") {
			t.Errorf("added without a record; errors: %s", messages(k))
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(recordRetry + minScanInterval)
		synctest.Wait()
		if !h.has(vip4) || k.Status().ErrorCount != 0 {
			t.Errorf("not added though the record can be written; errors: %s", messages(k))
		}
		stop()
	})
}

func TestHundredsAndAShortLease(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		var all []Address
		for i := range 300 {
			all = append(all, address(fmt.Sprintf("10.9.%d.%d/32@eth0", i/250, i%250+1)))
		}
		k.allow = []netip.Prefix{netip.MustParsePrefix("10.9.0.0/16")}
		own(h, k, time.Minute, all[:1]...)
		h.delay["add"] = time.Millisecond // adding 300 addresses takes longer than a lease of 0.1 s
		stopped := false
		renewed := make(chan struct{})
		go func() {
			defer close(renewed)
			for range 30 {
				k.Set(all, h.now()+100*time.Millisecond)
				time.Sleep(20 * time.Millisecond)
				h.mu.Lock()
				stopped = stopped || !time.Now().Before(h.permits[0].timeout)
				h.mu.Unlock()
			}
		}()
		<-renewed
		if held := k.Status().HeldCount; held != 300-1 || stopped { // 10.9.0.11 is the host's own address
			t.Errorf("%d of 299 held; the permit ended: %v", held, stopped)
		}
	})
}

func TestSetIsCopied(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		all := addresses(vip4)
		own(h, k, time.Minute, all...)
		all[0] = address(vip6)
		time.Sleep(3 * time.Second)
		if held := k.Status().Held; !slices.Equal(held, []netip.Addr{netip.MustParseAddr("10.9.0.100")}) {
			t.Errorf("held %v", held)
		}
	})
}

// renewer returns a function that renews a lease so many times, after each third of it.
func renewer(h *fakeHost, k *Keeper, lease time.Duration, all []Address) func(times int) {
	return func(times int) {
		for range times {
			k.Set(all, h.now()+lease)
			time.Sleep(lease / 3)
		}
		synctest.Wait()
	}
}

// TestLapse checks that a late renewal counts, and that the end of a lease does not.
func TestLapse(t *testing.T) {
	const lease = 300 * time.Millisecond
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		all := addresses(vip4)
		renew := renewer(h, k, lease, all)
		own(h, k, lease, all...)
		renew(5)
		time.Sleep(2 * lease)
		renew(5)
		if s := k.Status(); s.FenceLapses != 0 || !s.Owner {
			t.Errorf("after a lease that has ended: %+v", s)
		}
		h.mu.Lock()
		h.delay["permit"] = time.Second
		h.mu.Unlock()
		renew(1)
		h.mu.Lock()
		h.delay["permit"] = 0
		h.mu.Unlock()
		renew(15)
		if s := k.Status(); s.FenceLapses != 1 || s.FenceLapse != 830*time.Millisecond || !s.Owner {
			t.Errorf("after a renewal that took a second: %+v", s)
		} else if ago := h.now() - s.FenceLapseEnd; s.FenceLapseSlots != slot.Of(slot.Default) || ago != 600*time.Millisecond {
			t.Errorf("the lapse of %v ended %v ago", s.FenceLapseSlots, ago)
		}

		h.slow("permit", 14*time.Second)
		end := h.now() + lease
		k.Set(all, end)
		time.Sleep(15 * time.Second)
		h.slow("permit", 0)
		if s := k.Status(); s.FenceLapses != 2 || s.FenceLapseEnd != end {
			t.Errorf("after a stall beyond the lease: %d lapses; the last ended %v after the lease", s.FenceLapses, s.FenceLapseEnd-end)
		}
	})
}

func TestNoLapseWithoutAFence(t *testing.T) {
	const lease = 300 * time.Millisecond
	bubble(t, func(h *fakeHost, _ string) { h.fenceless = true }, func(h *fakeHost, k *Keeper) {
		all := addresses(vip4)
		renew := renewer(h, k, lease, all)
		own(h, k, lease, all...)
		renew(5)

		h.slow("permit", time.Second)
		renew(1)
		h.slow("permit", 0)
		renew(15)

		if s := k.Status(); s.FenceLapses != 0 || !s.Owner {
			t.Errorf("after a renewal that took a second: %+v", s)
		}
	})
}

// TestPermitThatEndsEarly has a fence that ends long permits early, as nftables does, and a lease that is renewed just in
// time. The fence stays open unless the transaction is slow too, and then the lapse counts.
func TestPermitThatEndsEarly(t *testing.T) {
	const lease = 300 * time.Millisecond
	for _, tc := range []struct {
		transaction time.Duration
		lapses      uint64
	}{{5 * time.Millisecond, 0}, {18 * time.Millisecond, 1}} {
		bubble(t, func(h *fakeHost, _ string) { h.early = 10 * time.Millisecond }, func(h *fakeHost, k *Keeper) {
			all := addresses(vip4)
			own(h, k, lease, all...)
			h.slow("permit", tc.transaction)

			var shut time.Duration
			for start := h.now(); h.now() < start+lease; time.Sleep(time.Millisecond) {
				if h.now() == start+lease-25*time.Millisecond {
					k.Set(all, h.now()+lease)
				}
				if synctest.Wait(); !h.open("10.9.0.100") {
					shut += time.Millisecond
				}
			}

			if s := k.Status(); (shut > 0) != (tc.lapses > 0) || s.FenceLapses != tc.lapses {
				t.Errorf("with transactions of %v, the fence was shut for %v, and %d lapses count", tc.transaction, shut, s.FenceLapses)
			}
		})
	}
}

// A permit that has expired on its way to the kernel opens nothing.
func TestLapseLastsUntilTheFenceOpens(t *testing.T) {
	const lease = 300 * time.Millisecond
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		all := addresses(vip4)
		renew := renewer(h, k, lease, all)
		own(h, k, lease, all...)
		renew(5)

		h.slow("permit", time.Second)
		renew(25)
		mended := h.now()
		h.slow("permit", 0)
		renew(15)
		if s := k.Status(); s.FenceLapses != 1 || s.FenceLapseEnd < mended || s.FenceLapse < 2*time.Second || !s.Owner {
			t.Errorf("%d lapses; the last took %v, and ended %v after the repair", s.FenceLapses, s.FenceLapse, s.FenceLapseEnd-mended)
		} else if l := s.SlotLapses[slot.Default]; l != (Lapse{s.FenceLapseEnd - s.FenceLapse, s.FenceLapseEnd}) {
			t.Errorf("the slot was shut at %v", l)
		}
	})
}

func TestLapseGrowsOnlyForSlotsThatStayedShut(t *testing.T) {
	const began, noticed, opens = 10 * time.Second, 11 * time.Second, 20 * time.Second
	g := guard{now: func() time.Duration { return opens }}
	g.lapsed = slot.Of(1) | slot.Of(2) | slot.Of(3)
	for id := range g.lapsed.All() {
		g.slotLapses[id] = Lapse{began, noticed}
	}
	g.stillShut = slot.Of(2) | slot.Of(3)
	var r request
	r.leases[3].since = noticed // another director may have served it meanwhile

	g.endLapse(slot.Of(1)|slot.Of(2)|slot.Of(3), &r)
	if want := [slot.Count]Lapse{1: {began, noticed}, 2: {began, opens}, 3: {began, noticed}}; g.slotLapses != want {
		t.Errorf("the slots were shut at %v", g.slotLapses[:4])
	}
	if length, end := g.lastLapse(); length != opens-began || end != opens {
		t.Errorf("the lapse took %v, until %v", length, end)
	}
}

// A lease can end and return while a slow fence holds up the Keeper. The fence is shut until it has a new permit.
func TestNoOwnerBehindAnOutdatedPermit(t *testing.T) {
	const lease = 300 * time.Millisecond
	for _, slowCall := range []string{"check", "permit", "shut"} {
		bubble(t, nil, func(h *fakeHost, k *Keeper) {
			all := addresses(vip4)
			own(h, k, lease, all...)
			h.slow("scan", 10*time.Second) // so that no round ends
			k.SetRealServer(RealServer{})
			time.Sleep(lease / 3)

			h.slow(slowCall, 2*time.Second)
			k.Set(all, h.now()+lease)
			time.Sleep(2 * lease)
			h.slow(slowCall, 0)

			k.Set(all, h.now()+time.Minute)
			synctest.Wait()
			changed := k.Changed()
			if s := k.Status(); s.Owner || !s.MayServe() || h.open("10.9.0.100") {
				t.Errorf("during a slow %s: %+v", slowCall, s)
			}

			time.Sleep(3 * time.Second)
			select {
			case <-changed:
			default:
				t.Errorf("after a slow %s, nobody is told", slowCall)
			}
			if s := k.Status(); !s.Owner || s.Opening || !h.open("10.9.0.100") {
				t.Errorf("after a slow %s: %+v", slowCall, s)
			}
		})
	}
}

// TestLongLeaseIsRenewedRarely renews the lease of a single director as often as the cluster does.
func TestLongLeaseIsRenewedRarely(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		all := addresses(vip4)
		own(h, k, 5*time.Second, all...)
		h.take()
		for range 200 {
			time.Sleep(50 * time.Millisecond)
			k.Set(all, h.now()+5*time.Second)
		}
		if permits := h.take("announce", "renew"); len(permits) != 10 {
			t.Errorf("in 10 s: %q", permits)
		}
	})
}

// TestFaultsOfTheFenceComeFirst checks that the faults of many VIPs do not hide their cause.
func TestFaultsOfTheFenceComeFirst(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		var all []Address
		for i := range 2 * MaxListed {
			all = append(all, address(fmt.Sprintf("2001:db8::1:%x/128@eth0", i)))
		}
		h.mu.Lock()
		h.refuse["cover"], h.refuse["build"] = errRefused, errRefused
		h.mu.Unlock()
		k.Set(all, h.now()+time.Minute)
		synctest.Wait()
		if s := k.Status(); s.ErrorCount <= MaxListed || s.Errors[0].Object != "fence" {
			t.Errorf("%d faults, first %+v", s.ErrorCount, s.Errors[:min(1, len(s.Errors))])
		}
	})
}
