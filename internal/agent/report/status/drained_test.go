package status

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestAServerWithSeveralDrainsCountsOnce(t *testing.T) {
	a, b := netip.MustParseAddr("10.9.0.21"), netip.MustParseAddr("10.9.0.22")
	drains, err := ipvs.DrainsOf(
		ipvs.Drain{Address: a, Service: ipvs.ServiceMarked(ipvs.IPv4, 1)}, ipvs.Drain{Address: a, Service: ipvs.ServiceMarked(ipvs.IPv4, 2)},
		ipvs.Drain{Address: b, Only: "10.9.0.64/28"})
	const want = "2 drained real servers: 10.9.0.21 with 2 drains, 10.9.0.22 in 10.9.0.64/28"
	if faults := drainedServers(drains); err != nil || len(faults) != 1 || faults[0].Message != want {
		t.Errorf("%+v, %v", faults, err)
	}
}

func TestTheRemedyEndsEachDrain(t *testing.T) {
	a, b := netip.MustParseAddr("10.9.0.21"), netip.MustParseAddr("10.9.0.22")
	drains, err := ipvs.DrainsOf(
		ipvs.Drain{Address: a, Name: "rs1"}, ipvs.Drain{Address: netip.MustParseAddr("2001:db8::21"), Name: "rs1"},
		ipvs.Drain{Address: b, Port: 80, Service: ipvs.ServiceMarked(ipvs.IPv4, 1)})
	const message = "2 drained real servers: rs1, 10.9.0.22:80 in fwmark://1"
	const remedy = ": ipvs-ha server undrain 10.9.0.21 && ipvs-ha server undrain 10.9.0.22:80 --service fwmark://1"
	if faults := drainedServers(drains); err != nil || len(faults) != 1 || faults[0].Message != message || !strings.HasSuffix(faults[0].Remedy, remedy) {
		t.Errorf("%+v, %v", faults, err)
	}
}
