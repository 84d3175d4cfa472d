package vip

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/timing"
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
