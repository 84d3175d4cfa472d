package why

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// withStates returns a diagnosis of shop in which the client has these connections to the second server.
func withStates(states map[string]int) diagnosis {
	one := inState("10.1.0.22:443", "ESTABLISHED", 1)
	one.states = states

	d := diagnosis{node: "d2", key: ipvs.ServiceAt(ipvs.TCP, one.Virtual), table: shop(nil), flows: []flow{one}, sysctls: sysctls{leavesZero: true, forwards: true}}
	for _, server := range d.table.Service(d.key).Destinations {
		d.servers = append(d.servers, ipvs.DestinationEntry{Destination: server})
	}
	return d
}

func TestHalfOpenConnectionsAreNoReassurance(t *testing.T) {
	for _, other := range []string{"TIME_WAIT", "ESTABLISHED"} {
		got := withStates(map[string]int{"SYN_RECV": 2, other: 327}).judge()
		doubts := strings.Join(got.Unexamined, "\n")
		if len(got.Causes) > 0 || !strings.Contains(doubts, "10.1.0.22:443 (2 SYN_RECV) got no answer so far") || !strings.Contains(doubts, "on d2: ipvs-ha doctor") {
			t.Errorf("beside %s: %+v", other, got)
		}

		if got := withStates(map[string]int{other: 327}).judge(); len(got.Causes)+len(got.Unexamined) > 0 {
			t.Errorf("only %s: %+v", other, got)
		}
	}
}

func TestClosedConnectionsAreNoCause(t *testing.T) {
	server := netip.MustParseAddrPort("10.1.0.22:443")
	closed := map[string]int{"FIN_WAIT": 1, "TIME_WAIT": 9}
	for name, c := range map[string]struct {
		states map[string]int
		change func(*diagnosis) // to a server that is down, and has weight 0
		down   bool             // that is a cause
		text   string
	}{
		"down": {closed, func(*diagnosis) {}, false, "is down, but the client has only closed connections to it (1 FIN_WAIT, 9 TIME_WAIT)"},
		"drained": {closed, func(d *diagnosis) {
			d.health[0].State = api.ServerDrained
			d.health[0].Failing = true
		}, false, "is drained, but the client has only closed"},
		"deleted": {closed, func(d *diagnosis) {
			d.table = shop(func(s *ipvs.Service) { s.Destinations = s.Destinations[:1] })
		}, false, "is not in the table, but the client has only closed"},
		"one is open":         {map[string]int{"ESTABLISHED": 1, "TIME_WAIT": 9}, func(*diagnosis) {}, true, "connections to it (1 ESTABLISHED, 9 TIME_WAIT)"},
		"one was reset":       {map[string]int{"CLOSE": 1, "TIME_WAIT": 9}, func(*diagnosis) {}, true, "(1 CLOSE, 9 TIME_WAIT)"},
		"it still has weight": {closed, func(d *diagnosis) { d.servers[1].Weight = 1 }, true, "is down"},
		"no other server":     {closed, func(d *diagnosis) { d.servers[0].Weight = 0 }, true, "no real server takes new connections"},
		"persistence": {closed, func(d *diagnosis) {
			d.sysctls.leavesZero = false
			d.flows = slices.Insert(d.flows, 0, inState(server.String(), "NONE", 1))
		}, true, "is down"},
	} {
		d := withStates(c.states)
		d.servers[1].Weight = 0
		d.health = []api.ServerHealth{{Address: server, State: api.ServerDown}}
		c.change(&d)

		got := d.judge()
		text := strings.Join(got.Facts, "\n")
		for _, cause := range got.Causes {
			text += "\n" + cause.Message
		}
		if hasCause(&got, api.CauseDown) != c.down || !c.down && len(got.Causes) > 0 || !strings.Contains(text, c.text) {
			t.Errorf("%s: %+v, want %q", name, got, c.text)
		}
	}
}
