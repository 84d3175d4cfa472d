package vip

import (
	"testing"
	"time"
)

// TestIdleOwnerRarelyReadsTheHost renews the lease, and with it the addresses, for a minute.
func TestIdleOwnerRarelyReadsTheHost(t *testing.T) {
	bubble(t, storing, func(h *fakeHost, k *Keeper) {
		all := manyAddresses(3)
		own(h, k, calmLease, all...)
		for range 600 {
			k.Set(all, h.now()+calmLease)
			time.Sleep(calmLease / 3)
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		if periodic := int(time.Minute / maxPlanAge); h.scans < periodic || h.scans > periodic+5 {
			t.Errorf("%d reads in a minute", h.scans)
		}
	})
}
