package why

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestWhyStartsFromStatus(t *testing.T) {
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:443"))
	other := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))
	for _, code := range []fault.Code{fault.ServerSetup, fault.PortUnserved, fault.NoReplies} {
		status := api.Status{Faults: []api.Fault{{Code: string(code), Severity: api.Severity(code.Rule().Severity), Service: key, Message: "m", Remedy: "r"}}}
		answer := api.Why{Services: []api.WhyService{{Service: key, Causes: []api.Cause{{Code: api.CauseNoPacket}}}, {Service: other}}}

		StartFrom(clients.ReportOf(status), api.WhyQuery{}, &answer)
		if own := answer.Services[0].Causes; len(own) != 1 || own[0].Remedy != "r" || len(answer.Services[1].Causes) > 0 {
			t.Errorf("%s: %+v", code, answer.Services)
		}
	}
}

func TestServerThatCallsItsOwnVIP(t *testing.T) {
	for forward, want := range map[ipvs.Forward]bool{ipvs.DRoute: true, ipvs.Tunnel: true, ipvs.Masq: false} {
		d := diagnosis{
			client: netip.MustParseAddr("10.1.0.21"), key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:5432")),
			table: shop(func(s *ipvs.Service) { s.Destinations[0].Forward = forward }),
		}

		first := d.judge().Causes[0]
		if got := first.Code == api.CauseOwnAddress && strings.Contains(first.Remedy, "second VIP"); got != want {
			t.Errorf("%s: %+v", forward, first)
		}
	}
}
