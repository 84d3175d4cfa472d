package vip

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/neighbor"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

const calmLease, stretchedLease = 300 * time.Millisecond, 3 * time.Second

// permitStore implements storingFence.
func (h *fakeHost) permitStore() permitStore {
	if !h.stores {
		return nil
	}
	return func(p fence.Permit) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.grant(p)
	}
}

// slow makes an operation take that long.
func (h *fakeHost) slow(op string, d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.delay[op] = d
}

// permitLeft returns how long the permit lasts.
func (h *fakeHost) permitLeft() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return max(time.Until(h.permits[0].timeout), 0)
}

func storing(h *fakeHost, _ string) { h.stores = true }

func eachFake(t *testing.T, test func(t *testing.T, h *fakeHost, k *Keeper)) {
	for name, prepare := range map[string]func(*fakeHost, string){"bpf": storing, "nft": nil} {
		t.Run(name, func(t *testing.T) { bubble(t, prepare, func(h *fakeHost, k *Keeper) { test(t, h, k) }) })
	}
}

// TestStretchedLeaseReachesTheFence stretches the lease right after a renewal. The process may stall at any moment.
func TestStretchedLeaseReachesTheFence(t *testing.T) {
	eachFake(t, func(t *testing.T, h *fakeHost, k *Keeper) {
		own(h, k, calmLease, addresses(vip4)...)
		for _, lease := range []time.Duration{stretchedLease, timing.MaxLease} {
			k.Set(addresses(vip4), h.now()+lease)
			synctest.Wait()
			if left := h.permitLeft(); left != lease*9/10 {
				t.Errorf("a permit of %v for a lease of %v", left, lease)
			}
		}
	})
}

func TestSetWaitsForAShorterPermit(t *testing.T) {
	eachFake(t, func(t *testing.T, h *fakeHost, k *Keeper) {
		own(h, k, stretchedLease, addresses(vip4)...)
		h.slow("check", 10*time.Millisecond)
		// The first is longer than the permit, which a slow clock would extend beyond it.
		for _, lease := range []time.Duration{stretchedLease * 95 / 100, calmLease} {
			until := h.now() + lease
			k.Set(addresses(vip4), until)
			if left := h.permitLeft(); left == 0 || left > (until-h.now())*9/10 {
				t.Errorf("a permit of %v for a lease of %v", left, until-h.now())
			}
		}
	})
}

func TestRefusedShorterPermit(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		own(h, k, stretchedLease, addresses(vip4)...)
		h.mu.Lock()
		h.refuse["permit"] = errRefused
		h.mu.Unlock()
		began := h.now()
		k.Set(addresses(vip4), began+calmLease)
		if h.open("10.9.0.100") || h.now() != began {
			t.Errorf("after %v, the permit lasts %v", h.now()-began, h.permitLeft())
		}
	})
}

// TestNoOwnerWithoutAFence: renewals do not keep a host serving whose fence is gone and cannot be rebuilt.
func TestNoOwnerWithoutAFence(t *testing.T) {
	eachFake(t, func(t *testing.T, h *fakeHost, k *Keeper) {
		all := addresses(vip4)
		own(h, k, calmLease, all...)
		h.mu.Lock()
		h.refuse["build"] = errors.New("refused")
		h.mu.Unlock()
		h.flush()
		for range 20 {
			k.Set(all, h.now()+calmLease)
			time.Sleep(calmLease / 3)
		}
		if s := k.Status(); s.Owner || s.HeldCount != 0 {
			t.Errorf("without a fence: %+v", s)
		}
	})
}

// TestRenewalWaitsForNothing blocks Run for longer than a lease, in a call that it expects to be quick.
func TestRenewalWaitsForNothing(t *testing.T) {
	bubble(t, storing, func(h *fakeHost, k *Keeper) {
		all := addresses(vip4)
		own(h, k, calmLease, all...)
		h.slow("check", 350*time.Millisecond)
		for range 30 {
			k.Set(all, h.now()+calmLease)
			time.Sleep(calmLease / 3)
			if s := k.Status(); !h.open("10.9.0.100") || !s.Owner || s.FenceLapses != 0 {
				t.Fatalf("the permit lasts %v; %+v", h.permitLeft(), s)
			}
		}
		h.slow("check", 0)
	})
}

// TestOnlyRunOpensTheFence gives a lease to a former owner whose Run is blocked.
func TestOnlyRunOpensTheFence(t *testing.T) {
	for name, end := range map[string]func(*fakeHost, *Keeper){
		"withdrawn": func(h *fakeHost, k *Keeper) {
			k.Set(addresses(vip4), 0)
			synctest.Wait()
			h.slow("check", time.Second)
		},
		"ended": func(h *fakeHost, _ *Keeper) {
			h.slow("check", time.Second)
			time.Sleep(calmLease)
		},
	} {
		bubble(t, storing, func(h *fakeHost, k *Keeper) {
			own(h, k, calmLease, addresses(vip4)...)
			end(h, k)
			k.Set(addresses(vip4), h.now()+calmLease)
			if h.open("10.9.0.100") {
				t.Errorf("%s: Set has opened the fence", name)
			}
			h.slow("check", 0)
		})
	}
}

// TestLeaseReturnsDuringAScan lets the lease lapse while another program holds the kernel's RTNL lock.
func TestLeaseReturnsDuringAScan(t *testing.T) {
	eachFake(t, func(t *testing.T, h *fakeHost, k *Keeper) {
		own(h, k, calmLease, addresses(vip4)...)
		h.slow("scan", time.Second)
		h.changed()
		time.Sleep(2 * calmLease)
		if h.open("10.9.0.100") || k.Status().MayServe() {
			t.Errorf("without a lease: %+v", k.Status())
		}
		k.Set(addresses(vip4), h.now()+stretchedLease)
		synctest.Wait()
		if !h.open("10.9.0.100") || !k.Status().Owner {
			t.Errorf("with a new lease: %+v", k.Status())
		}
		h.slow("scan", 0)
	})
}

// TestRenewalOvertakesAnnouncements fills the interface's queue, so that each frame waits.
func TestRenewalOvertakesAnnouncements(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		all := manyAddresses(maxBurst)
		own(h, k, calmLease, all...)
		h.slow("announce", neighbor.SendTimeout)
		for range 30 {
			k.Set(all, h.now()+calmLease)
			time.Sleep(calmLease / 3)
			if s := k.Status(); h.permitLeft() == 0 || s.FenceLapses != 0 {
				t.Fatalf("the permit has ended: %+v", s)
			}
		}
	})
}

// TestWholeLeaseIsServed renews no lease. The first permit leaves out a tenth of it.
func TestWholeLeaseIsServed(t *testing.T) {
	eachFake(t, func(t *testing.T, h *fakeHost, k *Keeper) {
		for _, lease := range []time.Duration{calmLease, 390 * time.Millisecond, stretchedLease, timing.MaxLease} {
			own(h, k, calmLease, addresses(vip4)...)
			time.Sleep(calmLease / 3)
			until := h.now() + lease
			k.Set(addresses(vip4), until)
			for ; h.now() < until-10*time.Millisecond; time.Sleep(time.Millisecond) {
				if !h.open("10.9.0.100") {
					t.Fatalf("the fence is shut %v before the end of a lease of %v", until-h.now(), lease)
				}
			}
			time.Sleep(until - h.now())
			synctest.Wait()
			if h.open("10.9.0.100") || k.Status().MayServe() || h.has(vip4) {
				t.Errorf("after the lease: %+v", k.Status())
			}
		}
	})
}

// TestRunSleepsThroughRenewals counts the checks of the fence, one of which is part of each renewal by Run.
func TestRunSleepsThroughRenewals(t *testing.T) {
	bubble(t, storing, func(h *fakeHost, k *Keeper) {
		const renewals = 300
		own(h, k, calmLease, addresses(vip4)...)
		for range renewals {
			time.Sleep(calmLease / 3)
			k.Set(addresses(vip4), h.now()+calmLease)
			synctest.Wait()
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.checks > renewals/2 || h.checks+h.glances < renewals {
			t.Errorf("%d checks and %d glances for %d renewals", h.checks, h.glances, renewals)
		}
	})
}
