package director

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

func TestOccupiedVIPs(t *testing.T) {
	a := func(last byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 9, 0, last}) }
	occupied, held, served, absent := a(1), a(2), a(3), a(4)
	s := vip.Status{Owner: true, Held: []netip.Addr{held}, Served: []netip.Addr{served}}
	for _, one := range []netip.Addr{occupied, held, served, absent, {}} {
		s.Errors = append(s.Errors, fault.Fault{Code: fault.VIP, Subject: fault.Subject{Address: one}})
	}
	isLocal := func(a netip.Addr) bool { return a != absent }
	if got := occupiedVIPs(s, nil, isLocal); !slices.Equal(got, []netip.Addr{occupied}) {
		t.Errorf("an owner: %v", got)
	}
	s.Owner = false
	if got := occupiedVIPs(s, nil, isLocal); got != nil {
		t.Errorf("a standby: %v", got)
	}
}
