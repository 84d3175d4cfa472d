package e2e_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/testenv"
)

// TestNATReusedPorts: clients use their ports again, and get other servers. A standby's IPVS then replaces its copies,
// and deletes the new translations with them. The connections survive a host loss before the next comparison.
func TestNATReusedPorts(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Long)
	s := newLab(t, threeNodes, sourceNAT, slowly, delayed(2*time.Millisecond))
	s.ports = s.ports[:1]
	active := s.startWith(natPortTable)
	open := func() (flows []session) {
		for i := range 15 { // an odd number, so that rr changes each server
			flows = append(flows, s.mustOpen(&netlab.Conn{
				From: netip.AddrPortFrom(natAddress(0, 61), uint16(10_000+i)), To: s.targets()[0], ServerFirst: i%2 == 0,
			}))
		}
		return flows
	}
	first := open()
	time.Sleep(safeAge)
	closeFlows(first) // with resets
	second := open()
	for i, f := range second {
		if f.Far().Server == first[i].Far().Server {
			t.Fatalf("%s has the same server again", f)
		}
	}
	s.cutPower(active, second)
}

// TestNATReusedPortsAfterMove: clients use their ports again through the next owner, which has only copies of their closed
// connections. None has to repeat its SYN.
func TestNATReusedPortsAfterMove(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Long)
	s := newLab(t, aPair, sourceNAT, slowly)
	s.ports = s.ports[:1]
	heir := s.others(s.startWith(natPortTable))[0]
	open := func() (flows []session) {
		for i := range 8 {
			flows = append(flows, s.mustOpen(&netlab.Conn{From: netip.AddrPortFrom(natAddress(i%2, 61), uint16(10_000+i)), To: s.targets()[i%2]}))
		}
		return flows
	}
	first := open()
	time.Sleep(safeAge)
	closeFlows(first) // with resets
	heir.mustHA("transfer", heir.name)
	s.awaitOwners(api.DefaultGroup)
	before := s.repeatedHandshakes(s.client)
	s.mustWork("the same ports", open())
	if repeated := s.repeatedHandshakes(s.client) - before; repeated > 0 {
		s.fail("%d of %d connections have repeated their SYN", repeated, len(first))
	}
}
