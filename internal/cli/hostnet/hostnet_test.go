package hostnet

import (
	"net/netip"
	"strings"
	"testing"
)

func TestLookups(t *testing.T) {
	first, second, other := netip.MustParseAddr("10.9.0.11"), netip.MustParseAddr("fd00::11"), netip.MustParseAddr("10.9.0.12")
	list := Interfaces{{Name: "eth0"}, {Name: "eth1", Address: first, all: []netip.Addr{first, second}}}
	if i, found := list.With([]netip.Addr{other, second}); !found || i.Name != "eth1" || i.Address != second {
		t.Errorf("by its second address: %v, %t", i, found)
	}
	if i, found := list.With([]netip.Addr{other}); found {
		t.Errorf("by another host's address: %v", i)
	}
	if i, err := list.Named("eth1"); err != nil || i.Address != first {
		t.Errorf("by name: %v, %v", i, err)
	}
	if _, err := list.Named("eth2"); err == nil || !strings.HasSuffix(err.Error(), "this host has: eth0, eth1") {
		t.Errorf("by a wrong name: %v", err)
	}
}

func TestLoopbackComesLast(t *testing.T) {
	list, err := List()
	if err != nil || len(list) == 0 {
		t.Fatal(list, err)
	}
	if last := list[len(list)-1]; last.Name != "lo" || !last.Address.Is4() {
		t.Errorf("the last interface is %v, want lo with its IPv4 address", last)
	}
}

func TestForVIPs(t *testing.T) {
	for name, want := range map[string]string{"none": "", "lo": "lo"} {
		if got, err := ForVIPs(name); got != want || err != nil {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
	if _, err := ForVIPs("missing99"); err == nil {
		t.Error("a missing interface is accepted")
	}
}
