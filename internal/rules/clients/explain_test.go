package clients

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestCauseExplainsOnlyItsPorts(t *testing.T) {
	list, err := ipvs.ParseServiceKey("tcp://10.9.0.100:81,83")
	if err != nil {
		t.Fatal(err)
	}

	for _, f := range []api.Fault{
		{Code: string(fault.VIPPortsClosed), Address: vipA},
		{Code: string(fault.VIPNoListener), Address: vipA},
		{Code: string(fault.Firewall), Service: list},
		{Code: string(fault.ServerSilent), Service: list},
	} {
		f.Ports = serviceAt(vipA, 81)
		for number, want := range map[uint16]bool{81: true, 83: false} {
			port := api.Port{Address: netip.AddrPortFrom(vipA, number), Service: f.Service}
			if got := Explain(port, "d1", []api.Fault{f}) == 0; got != want {
				t.Errorf("%s of port 81 explains port %d: %t", f.Code, number, got)
			}
			if got := len(Report{Faults: []api.Fault{f}}.About(port.Key())) == 1; f.Address.IsValid() && got != want {
				t.Errorf("%s of port 81 is about port %d: %t", f.Code, number, got)
			}
		}
	}
}
