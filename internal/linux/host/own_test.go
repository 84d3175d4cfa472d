package host

import (
	"net/netip"
	"strings"
	"testing"
)

func TestOtherVRF(t *testing.T) {
	on := func(index int, prefix string) Address {
		return Address{Prefix: netip.MustParsePrefix(prefix), Index: index}
	}
	all := []Address{on(0, "10.0.0.1/24"), on(1, "10.1.0.1/24"), on(1, "10.2.0.1/24"), on(0, "10.2.0.1/24")}
	for _, tc := range []struct{ address, process, want string }{
		{"10.0.0.1", "", ""},
		{"10.1.0.1", "", "ip vrf exec mgmt"},
		{"10.1.0.1", "mgmt", ""},
		{"10.0.0.1", "mgmt", "without ip vrf exec"},
		{"10.2.0.1", "", ""},
		{"10.3.0.1", "", ""},
	} {
		e := otherVRF(all, netip.MustParseAddr(tc.address), tc.process, func(i int) string { return []string{"", "mgmt"}[i] })
		if (e == nil) != (tc.want == "") || e != nil && !strings.Contains(e.Remedy(), tc.want) {
			t.Errorf("%+v: %v", tc, e)
		}
	}
}
