package unserved

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/serverprobe"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

var noVIP = serverprobe.Finding{Code: fault.ServerSetup, Message: "no VIP"}

func serviceOf(t *testing.T, key string) *ipvs.Service {
	t.Helper()
	s := &ipvs.Service{Scheduler: "rr"}
	if err := s.Key.UnmarshalText([]byte(key)); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestUDPFlowsAreNoFailedConnections(t *testing.T) {
	for halfOpen, want := range map[int]bool{1: false, enough: true} {
		s := suspect{
			probe:  serverprobe.Probe{Service: serviceOf(t, "tcp+udp://192.0.2.100:53")},
			change: change{now: counters(uint32(halfOpen), 20, 20, 20, 0)},
		}
		for range 4 {
			s.judge(noVIP, &sample{halfOpen: halfOpen})
		}
		if s.reported() != want {
			t.Errorf("with %d half-open connections among UDP flows, reported is %v", halfOpen, s.reported())
		}
	}
}

func TestOnePortDoesNotSpeakForAList(t *testing.T) {
	closed := serverprobe.Finding{Code: fault.ServerSilent, Message: "closed"}
	ownAddress := serverprobe.Finding{Code: fault.ServerSetup, Message: "listens only on its own address", OnePort: true}
	for name, c := range map[string]struct {
		key   string
		found []serverprobe.Finding
		all   bool
	}{
		"no server has the VIP":          {"tcp://192.0.2.100:80,443", []serverprobe.Finding{noVIP, noVIP}, true},
		"the second has a closed port":   {"tcp://192.0.2.100:80,443", []serverprobe.Finding{noVIP, closed}, false},
		"TCP listens on another address": {"tcp+udp://192.0.2.100:53", []serverprobe.Finding{ownAddress}, false},
		"the same without a list":        {"tcp://192.0.2.100:53", []serverprobe.Finding{ownAddress}, true},
	} {
		s := serviceOf(t, c.key)
		service := troubled{key: s.Key, broken: map[netip.AddrPort]breakage{}}
		for i, found := range c.found {
			at := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), s.Key.Port)
			s.Destinations = append(s.Destinations, ipvs.Destination{Addr: at, Forward: ipvs.DRoute, Weight: 1})
			service.broken[at] = breakage{Finding: found, forward: ipvs.DRoute}
		}
		faults, u := service.report(ipvs.Effective{}.WithTable(ipvs.TableOf(*s)), time.Now())
		if len(faults) == 0 || u.All != c.all {
			t.Errorf("%s: %d faults and %+v", name, len(faults), u)
		}
	}
}

func TestProbeFollowsTheFailedConnections(t *testing.T) {
	s := suspect{probe: serverprobe.Probe{Service: serviceOf(t, "tcp://192.0.2.100:80,443,8443")}}
	var now sample
	for port, state := range map[uint16]uint16{80: finished, 443: halfOpen, 8443: halfOpen} {
		now.add(&conns.Connection{State: state, Virtual: netip.AddrPortFrom(web.Addr, port), Local: true})
	}
	s.judge(noVIP, &now)
	if port := s.nextProbe().Port; port != 443 {
		t.Errorf("the second probe tries port %d", port)
	}
}

func TestFewerClientsDoNotEndTheReportOfAListWithUDP(t *testing.T) {
	s := suspect{
		probe:  serverprobe.Probe{Service: serviceOf(t, "tcp+udp://192.0.2.100:53")},
		change: change{now: counters(enough, 20, 20, 20, 0)},
	}
	for _, halfOpen := range []int{enough, enough, 1} {
		s.judge(noVIP, &sample{halfOpen: halfOpen})
	}
	if !s.reported() {
		t.Error("the report has ended without a repair")
	}
}
