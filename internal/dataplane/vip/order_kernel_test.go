package vip

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// order returns the director's global IPv4 addresses as the kernel lists them.
func (b *bench) order() []string {
	return strings.Fields(b.in(b.director, "ip -4 -brief addr show dev eth0 scope global | cut -c32-"))
}

// TestKernelOwnAddressComesLater gives the host its address while it has VIPs, as DHCP does.
func TestKernelOwnAddressComesLater(t *testing.T) {
	const gone, promote = "ip addr del 10.9.0.11/24 dev eth0", "echo 1 >/proc/sys/net/ipv4/conf/eth0/promote_secondaries; "
	for _, tc := range []struct {
		name, before, later, first string
		vips                       int
	}{
		{"returns", gone, "ip addr add 10.9.0.11/24 dev eth0 valid_lft 600 preferred_lft 600", "10.9.0.11/24", 100},
		{"without a subnet", gone + "; ip addr add 169.254.7.7/16 dev eth0 scope link", "ip addr add 10.9.0.11/32 dev eth0", "10.9.0.11/32", 2},
		{"is promoted", "true", promote + "ip addr add 10.9.0.12/24 dev eth0; " + gone, "10.9.0.12/24", 2},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b := newBench(t)
			var all []Address
			for i := range tc.vips {
				all = append(all, address(fmt.Sprintf("10.9.0.%d/24@eth0", 100+i)))
			}
			b.keep(Config{Fence: true, Allow: []netip.Prefix{all[0].Prefix.Masked()}})
			b.standby(all...)
			b.in(b.director, tc.before)
			b.own(time.Hour, all...)
			b.in(b.director, "ip route add 192.0.2.0/24 dev eth0 src 10.9.0.100; "+tc.later) // as a hook would add it
			b.await("the order", func() error {
				if got := b.order(); len(got) != 1+tc.vips || got[0] != tc.first {
					return fmt.Errorf("%v", got)
				}
				return nil
			})
			b.awaitAccepted(all[0].Addr())
			if out := b.in(b.director, "ip route show 192.0.2.0/24"); !strings.Contains(out, "src 10.9.0.100") {
				t.Errorf("the route with the VIP as its source is lost: %q", out)
			}
			if s := b.k.Status(); s.AddressesRepaired > 0 || s.ErrorCount > 0 {
				t.Errorf("%+v", s)
			}
			b.stop()
			if got := b.order(); !slices.Equal(got, []string{tc.first}) {
				t.Errorf("in the end: %v", got)
			}
		})
	}
}

// TestKernelIPv6Source checks that the host's own connections never use an IPv6 VIP, whichever came first.
func TestKernelIPv6Source(t *testing.T) {
	b := newBench(t)
	v := address("2001:db8::201/64@eth0") // has the longer prefix in common with the client
	b.keep(Config{Fence: true, Allow: []netip.Prefix{v.Prefix.Masked()}})
	b.standby(v)
	b.own(time.Hour, v)
	for _, change := range []string{"true", "ip addr del 2001:db8::11/64 dev eth0; ip addr add 2001:db8::11/64 dev eth0 nodad"} {
		b.in(b.director, change)
		b.await("the source after "+change, func() error {
			if out := b.in(b.director, "ip route get 2001:db8::200"); !strings.Contains(out, "src 2001:db8::11 ") {
				return fmt.Errorf("%s", out)
			}
			return nil
		})
	}
}
