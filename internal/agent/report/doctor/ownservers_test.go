package doctor

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestMasqOnADirectorLeadsToSNAT(t *testing.T) {
	server := netip.MustParseAddrPort("192.0.2.12:80")
	u := use{&ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("192.0.2.100:80"))}, ipvs.Destination{Addr: server, Forward: ipvs.Masq, Weight: 1}}
	for role, count := range map[string]int{"director": 1, "witness": 0} {
		e := director()
		e.status, e.peers, e.table = &api.Status{}, []member{{address: server}}, &ipvs.Table{}
		e.members = []api.Member{{Address: "192.0.2.11:7400"}, {Address: "192.0.2.12:7400", Role: role}, {Address: "192.0.2.13:7400"}}
		got, _ := e.server(t.Context(), server.Addr(), []use{u}, newRound(time.Time{})) // too late to send a packet
		if len(got) != count || count > 0 && (!strings.Contains(got[0].Remedy, "--snat") || got[0].Severity != api.Note) {
			t.Errorf("%s: %+v", role, got)
		}
		table, err := ipvs.Document{Services: []ipvs.Service{*u.service}}.Table()
		e.table = &table
		if got := e.masqOnDirector(u.service.Key.Addr, true, []use{u}); err != nil || got != nil {
			t.Errorf("a VIP as the server: %+v, %v", got, err)
		}
	}
}
