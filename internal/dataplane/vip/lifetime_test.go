package vip

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

func manyAddresses(n int) (all []Address) {
	for i := range n {
		all = append(all, address(fmt.Sprintf("2001:db8::1:%x/128@eth0", i)))
	}
	return all
}

func TestAddressesOutliveTheLease(t *testing.T) {
	eachFake(t, func(t *testing.T, h *fakeHost, k *Keeper) {
		all := addresses(vip4)
		own(h, k, calmLease, all...)
		for _, c := range []struct{ lease, longest time.Duration }{
			{calmLease, 5 * time.Second},
			{stretchedLease, 6 * time.Second},
			{calmLease, 5 * time.Second},
			{timing.MaxLease, 13 * time.Second},
			{2 * time.Second, 5 * time.Second},
		} {
			for i := range 200 {
				k.Set(all, h.now()+c.lease)
				synctest.Wait()
				h.mu.Lock()
				left := time.Until(h.addresses[all[0]])
				h.mu.Unlock()
				if left*9/10 < c.lease || i >= 100 && left > c.longest { // the kernel's ticks may run fast
					t.Fatalf("with a lease of %v, the address lives for %v", c.lease, left)
				}
				time.Sleep(100 * time.Millisecond)
			}
		}
		if s := k.Status(); s.ErrorCount != 0 || s.AddressesRepaired != 0 {
			t.Errorf("%+v", s)
		}
	})
}

func TestFailedRenewalIsTriedAgain(t *testing.T) {
	bubble(t, func(h *fakeHost, _ string) { h.refuse["renew"] = errRefused }, func(h *fakeHost, k *Keeper) {
		own(h, k, calmLease, addresses(vip4)...)
		h.take()
		k.Set(addresses(vip4), h.now()+timing.MaxLease)
		time.Sleep(4*scanRetry - time.Millisecond)
		if tries := len(h.take("announce", "permit")); tries < 4 || tries > 5 || k.Status().ErrorCount != 1 {
			t.Errorf("%d tries; errors: %s", tries, messages(k))
		}
	})
}

// TestAddressesOutlastABlockedKernel requires that the kernel may block renewals for 3 s, whenever it begins to.
func TestAddressesOutlastABlockedKernel(t *testing.T) {
	for _, count := range []int{1, 20} {
		eachFake(t, func(t *testing.T, h *fakeHost, k *Keeper) {
			all := manyAddresses(count)
			own(h, k, calmLease, all...)

			for range 200 {
				k.Set(all, h.now()+calmLease)
				time.Sleep(100 * time.Millisecond)

				h.mu.Lock()
				left := time.Until(h.addresses[all[count-1]])
				h.mu.Unlock()
				if left <= 3*time.Second {
					t.Fatalf("after %v, the last of %d addresses lives for %v", h.now(), count, left)
				}
			}
		})
	}
}

func TestEarlyRenewalsAreLimited(t *testing.T) {
	const seconds = 32
	for _, c := range []struct {
		vips      int
		fenceless bool
		most      int
	}{{1, false, seconds}, {200, false, seconds / 3}, {1, true, seconds / 3}} {
		bubble(t, func(h *fakeHost, _ string) { h.fenceless = c.fenceless }, func(h *fakeHost, k *Keeper) {
			all := manyAddresses(c.vips)
			own(h, k, calmLease, all...)
			h.take()

			for range 10 * seconds {
				k.Set(all, h.now()+calmLease)
				time.Sleep(100 * time.Millisecond)
			}

			if renewals := len(h.take("announce", "permit")) / c.vips; renewals > c.most || !k.Status().Owner {
				t.Errorf("%+v: %d renewals; %+v", c, renewals, k.Status())
			}
		})
	}
}
