package vip

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

func TestOccupied(t *testing.T) {
	a := netip.MustParsePrefix("10.9.0.100/32")
	links := map[string]host.Link{
		"lo": {Name: "lo", Index: 1}, "eth0": {Name: "eth0", Index: 2, AltNames: []string{"front"}},
		"vrrp.51": {Name: "vrrp.51", Index: 3, Parent: 2}, "dummy0": {Name: "dummy0", Index: 4},
	}
	for _, tt := range []struct {
		name, on       string
		lifetime       time.Duration
		recorded, want bool
	}{
		{"keepalived's", "eth0", host.Forever, false, true},
		{"with a virtual MAC address", "vrrp.51", host.Forever, false, true},
		{"recorded, but without a lifetime", "eth0", host.Forever, true, true},
		{"left by a crashed agent", "eth0", time.Second, true, false},
		{"a real server's", "lo", host.Forever, false, false},
		{"on another interface", "dummy0", host.Forever, false, false},
	} {
		h := host.Snapshot{Links: links, Addresses: []host.Address{{Prefix: a, Index: links[tt.on].Index, Lifetime: tt.lifetime}}}
		if got := occupied(h, []string{"front", "lo", "missing"}, map[Address]bool{{Prefix: a, Interface: tt.on}: tt.recorded})[a.Addr()]; got != tt.want {
			t.Errorf("%s: %v", tt.name, got)
		}
	}
}
