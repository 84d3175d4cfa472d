package vip

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// TestKernelOwnSubnet checks that the owner of a VIP reaches the VIP's subnet without an address of
// its own there, and that such an address, added later, survives the removal of the VIP. With
// promote_secondaries=0, the kernel's default, an IPv4 address is removed together with the first
// address of the same subnet.
func TestKernelOwnSubnet(t *testing.T) {
	for _, tc := range []struct{ own, vip, neighbour string }{
		{"10.9.0.11/24", "10.9.0.1/24@eth0", "10.9.0.200"},
		{"2001:db8::11/64", "2001:db8::1/64@eth0", "2001:db8::200"},
	} {
		t.Run(tc.own, func(t *testing.T) {
			b := newBench(t)
			b.in(b.director, "echo 0 | tee /proc/sys/net/ipv4/conf/*/promote_secondaries")
			v := address(tc.vip)
			b.keep(Config{Fence: true, Allow: []netip.Prefix{v.Prefix.Masked()}})
			b.standby(v)
			b.own(time.Minute, v)
			b.in(b.director, "ip addr del "+tc.own+" dev eth0")
			b.await("a route by the VIP", func() error {
				if out := b.in(b.director, "ip route get "+tc.neighbour+" 2>&1 || true"); !strings.Contains(out, "dev eth0") {
					return errors.New(out)
				}
				return nil
			})
			b.in(b.director, "ip addr add "+tc.own+" dev eth0")
			b.awaitAccepted(v.Addr())
			b.stop()
			out := b.in(b.director, "ip -o addr show eth0; ip route get "+tc.neighbour+" 2>&1 || true")
			if !strings.Contains(out, " "+tc.own+" ") || !strings.Contains(out, tc.neighbour+" ") || strings.Contains(out, v.Addr().String()+"/") {
				t.Errorf("after the VIP has gone:\n%s", out)
			}
		})
	}
}
