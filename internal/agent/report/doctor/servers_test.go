package doctor

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestNoteOfOneServerHidesNoFaultOfAnother(t *testing.T) {
	reported := api.Fault{Code: string(fault.ServerSetup), Severity: api.Attention, Message: "its clients get no answer"}
	for severity, want := range map[api.Severity]bool{api.Note: false, api.Attention: true} {
		finding := api.Fault{Code: reported.Code, Severity: severity, Message: "it fails the probe"}
		if got := repeats(reported, finding); got != want {
			t.Errorf("%s: got %t", severity, got)
		}
	}
}

func TestWhichFindingsAClientCanExcuse(t *testing.T) {
	pool, err := ipvs.SNATFrom(netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"))
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		code fault.Code
		snat ipvs.SNAT
		want bool
	}{
		{fault.ServerSetup, ipvs.SNAT{}, true},
		{fault.ServerSilent, ipvs.SNAT{Auto: true}, true},
		{fault.ServerSetup, pool, false},
		{fault.Unchecked, ipvs.SNAT{}, false},
	} {
		f := api.Fault{Code: string(c.code), Severity: api.Attention}
		if got := excusable(f, use{service: &ipvs.Service{SNAT: c.snat}}); got != c.want {
			t.Errorf("%s with snat %v: got %t", c.code, c.snat, got)
		}
	}
}
