package impact

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestMixedPort(t *testing.T) {
	withPorts := func(ports []uint16) TableOnly {
		s := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))}
		for i, port := range ports {
			addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 9, 0, byte(21 + i)}), port)
			s.Destinations = append(s.Destinations, ipvs.Destination{Addr: addr, Forward: ipvs.Masq, Weight: 1})
		}
		table, err := ipvs.Document{Services: []ipvs.Service{s}}.Table()
		if err != nil {
			t.Fatal(err)
		}
		return TableOnly(table)
	}
	for name, c := range map[string]struct {
		before, after []uint16
		warns         bool
	}{
		"forgotten":                {[]uint16{8080, 8080}, []uint16{8080, 8080, 80}, true},
		"forgotten beside several": {[]uint16{8080, 8081}, []uint16{8080, 8081, 80}, true},
		"forgotten for all":        {[]uint16{8080}, []uint16{80}, true},
		"mistyped":                 {[]uint16{8080}, []uint16{8080, 8008}, true},
		"the usual port":           {[]uint16{8080}, []uint16{8080, 8080}, false},
		"the first server":         {nil, []uint16{80}, false},
		"each has its own":         {[]uint16{8080, 8081}, []uint16{8080, 8081, 8082}, false},
		"all move":                 {[]uint16{8080}, []uint16{9090}, false},
	} {
		got := Of(withPorts(c.before), withPorts(c.after)).Warnings
		if slices.ContainsFunc(got, func(w api.Warning) bool { return w.Code == MixedPort && !w.Blocks }) != c.warns {
			t.Errorf("%s: warnings %v, want one: %t", name, got, c.warns)
		}
	}
}

func TestMixedPortBesideABackup(t *testing.T) {
	server := func(addr string, backup bool) ipvs.Destination {
		return ipvs.Destination{Addr: netip.MustParseAddrPort(addr), Forward: ipvs.Masq, Weight: 1, Backup: backup}
	}
	for _, c := range []struct {
		backup string
		added  ipvs.Destination
		advice string
	}{
		{"10.9.0.9:80", server("10.9.0.22:80", false), "10.9.0.22:8080"},
		{"10.9.0.9:81", server("10.9.0.22:80", false), "10.9.0.22:8080"},
		{"10.9.0.9:80", server("10.9.0.22:8080", false), ""},
		{"10.9.0.9:80", server("10.9.0.22:80", true), ""},
	} {
		have := ipvs.Service{
			Key:          ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80")),
			Destinations: []ipvs.Destination{server(c.backup, true), server("10.9.0.21:8080", false)},
		}
		want := have
		want.Destinations = append(slices.Clone(have.Destinations), c.added)
		if got := oddPort(&have, &want); !strings.HasSuffix(got, c.advice) || c.advice == "" && got != "" {
			t.Errorf("%s beside the backup %s: got %q, want the advice %q", c.added.Addr, c.backup, got, c.advice)
		}
	}
}
