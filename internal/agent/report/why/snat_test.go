package why

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestWhyWithSNAT(t *testing.T) {
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:443"))
	table := shop(func(s *ipvs.Service) { s.Key, s.SNAT.Address = key, netip.MustParseAddr("10.9.0.101") })
	server := table.Service(key).Destinations[0]
	for name, c := range map[string]struct {
		state    string
		forwards bool
		fault    fault.Code
		cause    api.CauseCode
		text     string
	}{
		"it works":      {"ESTABLISHED", true, "", "", "see the client as 10.9.0.101"},
		"no way back":   {"SYN_RECV", true, "", api.CauseNoAnswer, "check the route to 10.9.0.101"},
		"no forwarding": {"ESTABLISHED", false, fault.NoForwarding, api.CauseDirector, "a fault"},
		"no rules":      {"ESTABLISHED", true, fault.NATRules, api.CauseDirector, "a fault"},
		"few ports":     {"ESTABLISHED", true, fault.SNATPorts, "", "whether the client gets a translation"},
		"no port":       {"SYN_RECV", true, fault.SNATPorts, api.CauseDirector, "a fault"},
		"few entries":   {"ESTABLISHED", true, fault.ConntrackFull, "", "whether the client gets a translation"},
		"no entry":      {"", true, fault.ConntrackFull, api.CauseDirector, "a fault"},
		"room left":     {"", true, fault.ConntrackFull, api.CauseNoPacket, "the client's route"},
		"no packet":     {"", true, fault.SNATPorts, api.CauseNoPacket, "the client's route"},
	} {
		d := diagnosis{
			key: key, table: table, sysctls: sysctls{forwards: c.forwards, refuses: name != "room left"}, servers: []ipvs.DestinationEntry{{Destination: server}},
			flows:  []flow{{Connection: ipvs.Connection{Protocol: "TCP", Client: netip.MustParseAddrPort("192.0.2.7:4000"), Server: server.Addr}, states: map[string]int{c.state: 1}}},
			faults: []api.Fault{{Code: string(c.fault), Message: "a fault"}},
		}
		if c.state == "" {
			d.flows = nil
		}
		got, cause := d.judge(), api.Cause{}
		if len(got.Causes) > 0 {
			cause = got.Causes[0]
		}
		if text := strings.Join(slices.Concat(got.Facts, got.Unexamined, []string{cause.Message, cause.Remedy}), "\n"); cause.Code != c.cause || !strings.Contains(text, c.text) {
			t.Errorf("%s: %+v, want the cause %q and %q", name, got, c.cause, c.text)
		}
	}
}
