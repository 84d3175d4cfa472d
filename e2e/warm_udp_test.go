package e2e_test

import (
	"maps"
	"net/netip"
	"strings"
	"testing"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

const udpService = "10.9.0.100:53"

// sendUDP sends packets of several clients to udpService, and returns the entries of the active director's
// kernel for them.
func (l *lab) sendUDP() map[string]string {
	l.t.Helper()
	const clients = 8
	for range clients {
		conn := &netlab.Conn{To: netip.MustParseAddrPort(udpService), UDP: true}
		l.net().Do(l.client, conn.Dial)
		_ = conn.Send(patience) // the wait below misses a packet that was not sent
		conn.Close()            // no server answers
	}
	var flows map[string]string
	l.await("UDP packets on "+l.d1.name, func() error {
		flows = l.d1.entries()
		maps.DeleteFunc(flows, func(flow, _ string) bool { return !strings.HasPrefix(flow, "UDP ") })
		return unless(len(flows) == clients, "%d flows, want %d", len(flows), clients)
	})
	return flows
}

// keepUDP checks that the next packets of flows go to the same servers through another director.
func (n *node) keepUDP(t *testing.T, flows map[string]string) {
	t.Helper()
	now := n.entries()
	for flow, server := range flows {
		if now[flow] != server {
			t.Errorf("%s: %s sends the packets to %q, and not to %s", flow, n.name, now[flow], server)
		}
	}
}
