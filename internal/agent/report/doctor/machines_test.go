package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
)

func TestOneFindingForEachMachine(t *testing.T) {
	of := func(server string, code fault.Code, severity api.Severity, message string) flaw {
		return flaw{Fault: api.Fault{Code: string(code), Severity: severity, Message: message, Remedy: "mend " + message}, server: netip.MustParseAddrPort(server)}
	}
	machines := impact.Machines{netip.MustParseAddr("10.9.0.21"): "rs1", netip.MustParseAddr("2001:db8::21"): "rs1"}

	var got []string
	for _, f := range byMachine(machines, []flaw{
		of("10.9.0.21:81", fault.ServerSetup, api.Note, "excused"),
		of("10.9.0.21:0", fault.ServerAnswers, api.Attention, "ARP"),
		of("10.9.0.22:53", fault.ServerSilent, api.Note, "down"),
		of("10.9.0.22:53", fault.ServerSilent, api.Note, "down"),
		of("[2001:db8::21]:80", fault.ServerSetup, api.Attention, "VIP"),
	}) {
		got = append(got, fmt.Sprint(f.Code, " ", f.Severity, " ", f))
	}
	want := []string{
		"server-setup attention rs1 ([2001:db8::21]:80, 10.9.0.21): VIP; ARP; mend VIP; mend ARP",
		"server-silent note 10.9.0.22:53: down; mend down",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestFindingOfAMachineCoversBothFaultsOfAProbe(t *testing.T) {
	reported := api.Fault{Code: string(fault.ServerSilent), Severity: api.Attention, Message: "its port is closed"}
	if !repeats(reported, api.Fault{Code: string(fault.ServerSetup), Severity: api.Attention}) {
		t.Error("the fault of status would be shown too")
	}
}
