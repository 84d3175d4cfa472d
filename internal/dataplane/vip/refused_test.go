package vip

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// TestRefusedAddressConcernsItsGroup: a fault without an address would rank the host lower for all groups.
func TestRefusedAddressConcernsItsGroup(t *testing.T) {
	bubble(t, nil, func(h *fakeHost, k *Keeper) {
		all := inSlots(0, 1, 1, 2)
		ownSlots(h, k, all, 0)
		expect := func(want ...netip.Addr) {
			t.Helper()
			time.Sleep(time.Second)
			var got []netip.Addr
			for _, f := range k.Status().Errors {
				if f.Code == fault.VIPAddresses {
					got = append(got, f.Address)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("the faults concern %v, want %v: %+v", got, want, k.Status().Errors)
			}
		}
		h.mu.Lock()
		h.refuse["add"], h.refuse["remove"] = errRefused, errRefused
		h.mu.Unlock()
		k.Hold(1, h.now()+time.Hour)
		expect(all[1].Addr())
		k.Hold(2, h.now()+time.Hour)
		expect(all[1].Addr(), all[3].Addr())
		k.Hold(1, 0)
		k.Hold(2, 0)
		k.Hold(0, 0)
		expect(netip.Addr{}) // an address that stays concerns the whole host
	})
}
