package vip

import (
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// TestTooEarly checks which later addresses move a VIP. One that a move cannot get behind would cause an endless loop.
func TestTooEarly(t *testing.T) {
	on := func(index int, prefix string, lifetime time.Duration, flags uint32) host.Address {
		return host.Address{Prefix: netip.MustParsePrefix(prefix), Index: index, Lifetime: lifetime, Flags: flags}
	}
	vip, own := on(2, "10.9.0.100/32", addressLifetime, 0), on(2, "10.9.0.11/24", time.Hour, 0)
	for name, tc := range map[string]struct {
		list []host.Address
		want bool
	}{
		"the only address":      {[]host.Address{vip}, false},
		"in order":              {[]host.Address{own, vip}, false},
		"the host's":            {[]host.Address{vip, own}, true},
		"a second subnet":       {[]host.Address{own, vip, on(2, "10.8.0.11/24", host.Forever, 0)}, true},
		"a further single one":  {[]host.Address{own, vip, on(2, "10.9.0.50/32", host.Forever, 0)}, false},
		"a secondary one":       {[]host.Address{own, vip, on(2, "10.9.0.12/24", host.Forever, unix.IFA_F_SECONDARY)}, false},
		"another cluster's VIP": {[]host.Address{vip, on(2, "10.9.0.101/32", addressLifetime, 0)}, false},
		"the VIP again":         {[]host.Address{vip, on(2, "10.9.0.100/24", host.Forever, 0)}, false},
		"another interface's":   {[]host.Address{vip, on(3, "10.8.0.11/24", host.Forever, 0)}, false},
		"IPv6":                  {[]host.Address{vip, on(2, "2001:db8::11/64", host.Forever, 0)}, false},
	} {
		if got := tooEarly(host.Snapshot{Addresses: tc.list}, addresses(vip4))[vip.Prefix.Addr()]; got != tc.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
