package vip

import (
	"net"
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

func TestProxiesAreAskedWithinTheSubnet(t *testing.T) {
	a := netip.MustParseAddr("10.9.0.100")
	for _, own := range []string{"10.9.0.98/29", "10.9.0.98/27", "10.9.0.98/24", "10.9.0.98/8"} {
		subnet := netip.MustParsePrefix(own)
		h := host.Snapshot{Addresses: []host.Address{{Prefix: subnet}, {Prefix: netip.PrefixFrom(a, 32)}}}
		list := nearby(a, subnetBits(h, host.Link{}, a), func(netip.Addr) bool { return false })
		for _, other := range list {
			if len(list) != nearbyCount || other == a || other == subnet.Masked().Addr() || !subnet.Contains(other) {
				t.Errorf("in %s: %v", own, list)
			}
		}
	}
}

func TestNoQuestionComesFromAVirtualMAC(t *testing.T) {
	eth := host.Link{Name: "eth0", Index: 2, MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}}
	vlan := host.Link{Name: "eth0.7", Index: 3, Parent: 2, MAC: eth.MAC}
	virtual := host.Link{Name: "vm0", Index: 4, Parent: 3, MAC: net.HardwareAddr{0, 0, 0x5e, 0, 1, 0x33}}
	h := host.Snapshot{Links: map[string]host.Link{"eth0": eth, "eth0.7": vlan, "vm0": virtual}}
	for _, l := range []host.Link{vlan, virtual} {
		if got := belowVirtualMAC(h, l); got.Name != vlan.Name {
			t.Errorf("the addresses of %s are asked for through %s", l.Name, got.Name)
		}
	}
}
