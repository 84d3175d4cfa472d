package vip

import (
	"net/netip"
	"testing"
)

func TestIsLocal(t *testing.T) {
	for address, want := range map[string]bool{"127.0.0.1": true, "127.1.2.3": true, "192.0.2.1": false} {
		got, err := IsLocal(netip.MustParseAddr(address))
		if got != want || want && err != nil { // without a default route, other addresses return an error
			t.Errorf("%s: %t, %v; want %t", address, got, err, want)
		}
	}
}
