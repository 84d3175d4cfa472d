package connsync

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// TestHomesOfMarks: an owner may replace the template of a mark only if all its connections are in one group.
func TestHomesOfMarks(t *testing.T) {
	s, _ := syncOf(t, `{vips: [10.9.0.100], groups: {a: {vips: [10.9.0.101, 10.9.0.102]}}, services: [{service: "fwmark://7"}]}`, nil)
	table := s.replica.State().Table()
	template := &conns.Connection{Flags: conns.Template, Client: netip.MustParseAddrPort("10.9.0.51:0"), Virtual: netip.MustParseAddrPort("0.0.0.7:0")}
	for _, tt := range []struct {
		vips []string // "" is no VIP
		want conns.Use
	}{
		{nil, conns.Own},
		{[]string{"10.9.0.100"}, conns.Copy},
		{[]string{"10.9.0.101", "10.9.0.102"}, conns.Copy},
		{[]string{"10.9.0.100", "10.9.0.101", "10.9.0.102"}, conns.Own},
		{[]string{"10.9.0.100", ""}, conns.Own},
	} {
		uses := markUses{}
		for _, vip := range tt.vips {
			a, _ := netip.ParseAddr(vip)
			uses[markUse{ipvs.ServiceMarked(ipvs.IPv4, 7), a}] = 1
		}
		if homes := uses.homes(table, 2*markMemory); len(homes) > 0 {
			t.Errorf("%q: without connections: %v", tt.vips, homes)
		}
		for range 20 { // the order of a map must not count
			if got := (&clients{table: table, homes: uses.homes(table, markMemory)}).use(template); got != tt.want {
				t.Fatalf("%q: %d, want %d", tt.vips, got, tt.want)
			}
		}
	}
}
