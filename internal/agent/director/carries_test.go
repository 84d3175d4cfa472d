package director

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestOwnerOfAnyGroupCarriesAMarkOfItsFamily(t *testing.T) {
	inGroup := netip.MustParseAddr("10.9.1.1")
	table, err := ipvs.Document{Groups: ipvs.Groups{{Name: "b", VIPs: []netip.Addr{inGroup}}}}.Table()
	if err != nil {
		t.Fatal(err)
	}
	d := Director{role: &role.Current{}}
	d.role.Set(role.Role{Owns: slot.Of(1), Slots: slot.NewMap([slot.Count]string{1: "b"}, map[netip.Addr]slot.ID{inGroup: 1}, nil, 0)})
	d.role.SetLease(1, time.Hour)
	for service, want := range map[ipvs.ServiceKey]bool{
		ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(inGroup, 80)):        true,
		ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(inGroup.Next(), 80)): false,
		{FWMark: 7, Family: ipvs.IPv4}:                                   true,
		{FWMark: 7, Family: ipvs.IPv6}:                                   false,
	} {
		if got := d.Carries(table, service); got != want {
			t.Errorf("the owner of b carries %s: %t", service, got)
		}
	}
}
