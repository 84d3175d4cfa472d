package vip

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

// TestKernelAnnouncedByRoute checks that VIPs on an interface of their own lack the flag with which FRR 10 would not
// announce them, and leave no route behind.
func TestKernelAnnouncedByRoute(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.in(b.director, "ip link add vip0 up type veth peer name other; ip link set other up")
	all := addresses("192.0.2.6/32@vip0", "2001:db8:f::6/128@vip0")
	b.keep(Config{Fence: true, Allow: []netip.Prefix{all[0].Prefix, all[1].Prefix}})
	b.standby(all...)
	b.own(time.Hour, all...)
	if out := b.in(b.director, "ip -o addr show dev vip0 scope global"); strings.Count(out, "vip0 ") < 2 || strings.Contains(out, "noprefixroute") {
		t.Errorf("the addresses of the owner:\n%s", out)
	}
	b.stop()
	if out := b.in(b.director, "ip -4 route; ip -6 route"); strings.Contains(out, "192.0.2.6") || strings.Contains(out, "2001:db8:f::6") {
		t.Errorf("routes are left:\n%s", out)
	}
}
