package why

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// shop is a service with the destinations 10.1.0.21 and 10.1.0.22.
func shop(change func(*ipvs.Service)) ipvs.Table {
	s := ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:443")), Name: "shop", Scheduler: "wlc"}
	for _, server := range []string{"10.1.0.21:443", "10.1.0.22:443"} {
		s.Destinations = append(s.Destinations, ipvs.Destination{Addr: netip.MustParseAddrPort(server), Forward: ipvs.Masq, Weight: 1})
	}
	if change != nil {
		change(&s)
	}
	return ipvs.TableOf(s)
}

// inState returns the client's connections to a real server of shop.
func inState(server, state string, count int) flow {
	client := netip.MustParseAddrPort("198.51.100.7:40000")
	if state == "NONE" {
		client = netip.AddrPortFrom(client.Addr(), 0)
	}
	return flow{ipvs.Connection{
		Protocol: "TCP", Client: client, Virtual: netip.MustParseAddrPort("10.9.0.100:443"), Server: netip.MustParseAddrPort(server), State: state, Expires: 252,
	}, map[string]int{state: count}}
}

func TestDiagnosis(t *testing.T) {
	now := time.Date(2026, 12, 24, 12, 0, 0, 0, time.UTC)
	table := shop(nil)
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:443"))
	without22 := func(s *ipvs.Service) { s.Destinations = s.Destinations[:1] }
	idle := func(s *ipvs.Service) { s.Destinations[0].Weight, s.Destinations[1].Weight = 0, 0 }
	limited := func(s *ipvs.Service) { s.Destinations[0].Upper, s.Destinations[1].Upper = 100, 100 }
	busy := func(connections uint32) func(*diagnosis) {
		return func(d *diagnosis) {
			for i := range d.servers {
				d.servers[i].ActiveConnections = connections
			}
		}
	}
	ruled := func(kind firewall.Kind, cause firewall.Cause) func(*diagnosis) {
		f := firewall.Finding{Kind: kind, Cause: cause, Message: "rule 7", Remedy: "accept them"}
		if kind == firewall.Replies {
			f.Server = netip.MustParseAddrPort("10.1.0.21:443")
		}
		return func(d *diagnosis) { d.firewall = []firewall.Finding{f} }
	}
	dnat := func(kind firewall.Kind) func(*diagnosis) {
		return func(d *diagnosis) { d.dnat = []firewall.Finding{{Kind: kind, Message: "DNAT", Remedy: "remove it"}} }
	}
	drained := func(phase api.ServerPhase) func(*diagnosis) {
		return func(d *diagnosis) {
			d.drains, _ = ipvs.DrainsOf(ipvs.Drain{Address: netip.MustParseAddr("10.1.0.22")})
			d.health = []api.ServerHealth{{Address: netip.MustParseAddrPort("10.1.0.22:443"), State: api.ServerDrained, ServerPhase: phase}}
		}
	}
	staying, err := shop(func(s *ipvs.Service) {
		s.Persistence.Timeout = 300
		s.Destinations[1].Weight = 0
	}).Apply(ipvs.Change{Op: ipvs.SetPersistentClients, PersistentClients: ipvs.ClientsStay})
	if err != nil {
		t.Fatal(err)
	}
	const open = "d2 has 10.9.0.100, and its fence is open"
	for _, tt := range []struct {
		name    string
		table   ipvs.Table // current; the previous table was shop(nil)
		flows   []flow
		change  func(*diagnosis) // to the default case
		facts   []string
		causes  []api.CauseCode
		unsure  bool   // no cause, but something is unexamined
		message string // part of the first cause
		remedy  string // part of its remedy
	}{
		{
			name: "it works", table: table, flows: []flow{inState("10.1.0.21:443", "NONE", 1), inState("10.1.0.21:443", "ESTABLISHED", 3)},
			facts: []string{open, "persistence keeps the client on 10.1.0.21:443 for 4 min more", "the client has connections to 10.1.0.21:443 (3 ESTABLISHED)"},
		},
		{
			name: "deleted server", table: shop(without22), flows: []flow{inState("10.1.0.22:443", "NONE", 1), inState("10.1.0.22:443", "ESTABLISHED", 2)},
			facts:  []string{open, "persistence had assigned the client to 10.1.0.22:443; its next connection goes to another server"},
			causes: []api.CauseCode{api.CauseDeleted}, remedy: "expire_nodest_conn=1",
			message: "the client has connections to 10.1.0.22:443 (2 ESTABLISHED), which was deleted 3 min ago at revision 127 by anna; the kernel drops their packets for up to 4 min",
		},
		{
			name: "a drained server fails", table: table, flows: []flow{inState("10.1.0.22:443", "UDP", 1)},
			change: drained(api.ServerPhase{Phase: ipvs.PhaseLeaving, Failing: true}),
			facts:  []string{open, "the connections to 10.1.0.22:443 end only when it has answered no probe at all for 30s"}, causes: []api.CauseCode{api.CauseDown}, message: "is drained and fails its checks", remedy: "drain 10.1.0.22 --deadline 0",
		},
		{
			name: "a deadline has passed", table: table, flows: []flow{inState("10.1.0.22:443", "ESTABLISHED", 1)},
			change: drained(api.ServerPhase{Phase: ipvs.PhaseOut}),
			facts:  []string{open}, causes: []api.CauseCode{api.CauseDrained}, message: "has left the kernel", remedy: "reconnect",
		},
		{
			name: "within delete_delay", table: table, flows: []flow{inState("10.1.0.22:443", "ESTABLISHED", 1)},
			change: drained(api.ServerPhase{Phase: ipvs.PhaseLeaving, Deleted: true, Deadline: now.Add(4 * time.Minute)}),
			facts:  []string{open, "10.1.0.22:443 is deleted from the table; the client's connections to it end in 4 min", "the client has connections to 10.1.0.22:443 (1 ESTABLISHED)"},
		},
		{
			name: "deleted server, with expire_nodest_conn", table: shop(without22), flows: []flow{inState("10.1.0.22:443", "ESTABLISHED", 2)},
			change: func(d *diagnosis) { d.sysctls.endsDeleted = true },
			facts:  []string{open}, causes: []api.CauseCode{api.CauseDeleted}, message: "by anna", remedy: "have the client reconnect",
		},
		{
			name: "the firewall drops the replies", table: table, flows: []flow{inState("10.1.0.21:443", "SYN_RECV", 1)},
			change: ruled(firewall.Replies, firewall.Drops), facts: []string{open, "the client's connections to 10.1.0.21:443 stay half open (1 SYN_RECV)"},
			causes: []api.CauseCode{api.CauseFirewall}, message: "on d2, rule 7", remedy: "accept them",
		},
		{
			name: "the firewall may drop the replies", table: table, flows: []flow{inState("10.1.0.21:443", "SYN_RECV", 1)},
			change: ruled(firewall.Replies, firewall.MayDrop), facts: []string{open, "on d2, rule 7"}, causes: []api.CauseCode{api.CauseNoAnswer},
		},
		{
			name: "a doubt, but it works", table: table, flows: []flow{inState("10.1.0.21:443", "ESTABLISHED", 1)},
			change: ruled(firewall.Opening, firewall.MayDrop), facts: []string{open, "the client has connections to 10.1.0.21:443 (1 ESTABLISHED)"},
		},
		{
			name: "DNAT leads to the service", table: table, flows: []flow{inState("10.1.0.21:443", "SYN_RECV", 1)}, change: dnat(firewall.Replies),
			facts: []string{open}, causes: []api.CauseCode{api.CauseFirewall, api.CauseNoAnswer}, message: "on d2, DNAT", remedy: "remove it",
		},
		{
			name: "DNAT does not explain silence", table: table, change: dnat(firewall.Replies),
			facts: []string{"on d2, DNAT", open}, causes: []api.CauseCode{api.CauseNoPacket},
		},
		{
			name: "DNAT takes the packets", table: table, change: dnat(firewall.Opening), facts: []string{open}, causes: []api.CauseCode{api.CauseFirewall},
		},
		{
			name: "DNAT misses the packets of the director's own server", table: table,
			flows: []flow{inState("10.1.0.21:443", "SYN_RECV", 1), inState("10.1.0.22:443", "SYN_RECV", 1)},
			change: func(d *diagnosis) {
				d.dnat = []firewall.Finding{{Cause: firewall.Drops, Server: netip.MustParseAddrPort("10.1.0.21:443"), Message: "DNAT", Remedy: "use snat"}}
			},
			facts:  []string{open, "the client's connections to 10.1.0.21:443 stay half open (1 SYN_RECV)", "the client's connections to 10.1.0.22:443 stay half open (1 SYN_RECV)"},
			causes: []api.CauseCode{api.CauseFirewall},
		},
		{
			name: "a closed port", table: table, change: ruled(firewall.Opening, firewall.Drops), facts: []string{open}, causes: []api.CauseCode{api.CauseFirewall},
		},
		{
			name: "dropped closing packets do not explain silence", table: table, change: ruled(firewall.Closing, firewall.Drops),
			facts: []string{open}, causes: []api.CauseCode{api.CauseNoPacket, api.CauseFirewall},
		},
		{
			name: "weight 0", table: shop(idle), facts: []string{open, "no real server takes new connections"},
			causes: []api.CauseCode{api.CauseWeight}, message: "10.1.0.21:443 has weight 0, set 3 min ago at revision 127 by anna (and 1 more)",
			remedy: "ipvs-ha destination set tcp://10.9.0.100:443 10.1.0.21:443 --weight 1",
		},
		{
			name: "weight 0, and persistence that ignores it", table: shop(idle), flows: []flow{inState("10.1.0.22:443", "NONE", 1)},
			change: func(d *diagnosis) { d.sysctls.leavesZero = false },
			facts:  []string{open}, causes: []api.CauseCode{api.CauseWeight}, message: "persistence sends", remedy: "expire_quiescent_template=1",
		},
		{
			name: "a client that stays", table: staying, flows: []flow{inState("10.1.0.22:443", "NONE", 1)},
			change: func(d *diagnosis) { d.sysctls.leavesZero = false },
			facts:  []string{open, "10.1.0.22:443 takes no new clients, but persistent_clients: stay keeps this one there for 4 min more, and longer if it returns"},
		},
		{
			name: "a client that stays with a failing server", table: staying, flows: []flow{inState("10.1.0.22:443", "NONE", 1)},
			change: func(d *diagnosis) {
				d.sysctls.leavesZero = false
				d.health = []api.ServerHealth{{Address: netip.MustParseAddrPort("10.1.0.22:443"), State: api.ServerDrained, ServerPhase: api.ServerPhase{Failing: true}}}
			},
			facts: []string{open}, causes: []api.CauseCode{api.CauseDown}, message: "keeps the client there", remedy: "--deadline 0",
		},
		{
			name: "a client that should stay", table: staying, flows: []flow{inState("10.1.0.22:443", "NONE", 1)},
			facts: []string{open}, causes: []api.CauseCode{api.CauseWeight}, message: "goes to another server", remedy: "expire_quiescent_template=0",
		},
		{
			name: "drained servers", table: table,
			change: func(d *diagnosis) {
				d.drains, _ = ipvs.DrainsOf(ipvs.Drain{Address: netip.MustParseAddr("10.1.0.21")}, ipvs.Drain{Address: netip.MustParseAddr("10.1.0.22")})
				d.servers[0].Weight, d.servers[1].Weight = 0, 0
			},
			facts: []string{open, "no real server takes new connections"}, causes: []api.CauseCode{api.CauseDrained}, message: "10.1.0.21:443 is drained (and 1 more)", remedy: "destination drained",
		},
		{
			name: "a dead and a drained server", table: table,
			change: func(d *diagnosis) {
				d.drains, _ = ipvs.DrainsOf(ipvs.Drain{Address: netip.MustParseAddr("10.1.0.22")})
				d.servers[0].Weight, d.servers[1].Weight = 0, 0
				d.health = []api.ServerHealth{{Address: d.servers[0].Addr, State: api.ServerDown, Since: now.Add(-time.Minute), Check: "tcp", Reason: "connection refused"}}
			},
			facts: []string{open, "no real server takes new connections"}, causes: []api.CauseCode{api.CauseDown, api.CauseDrained},
			message: "10.1.0.21:443 is down for 1 min (tcp: connection refused)", remedy: "repair the server",
		},
		{
			name: "full servers", table: shop(limited), change: busy(100), facts: []string{open, "no real server takes new connections"},
			causes: []api.CauseCode{api.CauseFull}, message: "10.1.0.21:443 is full until it has fewer than 75 connections; it has 100, the limit is 100 (and 1 more)", remedy: "--upper",
		},
		{
			name: "servers that were full", table: shop(limited), change: busy(75), facts: []string{open, "no real server takes new connections"},
			causes: []api.CauseCode{api.CauseFull}, message: "it has 75, the limit is 100", remedy: "--upper",
		},
		{
			name: "busy servers", table: shop(limited), change: busy(74), facts: []string{open}, causes: []api.CauseCode{api.CauseNoPacket}, message: "do not arrive", remedy: "firewalls",
		},
		{
			name: "no destinations", table: shop(func(s *ipvs.Service) { s.Destinations = nil }),
			facts: []string{open}, causes: []api.CauseCode{api.CauseNoServer}, message: "no destinations", remedy: "destination add",
		},
		{
			name: "real server with the address", table: table, change: func(d *diagnosis) {
				d.rival = &vip.Rival{MAC: "02:00:00:00:00:21", Addresses: []netip.Addr{netip.MustParseAddr("10.1.0.21")}}
			},
			facts: []string{open}, causes: []api.CauseCode{api.CauseAddress}, message: "10.1.0.21 (02:00:00:00:00:21)", remedy: "arp_ignore=1",
		},
		{
			name: "no way back", table: table, flows: []flow{inState("10.1.0.21:443", "SYN_RECV", 2)},
			facts: []string{open}, causes: []api.CauseCode{api.CauseNoAnswer}, message: "gets no replies from 10.1.0.21:443", remedy: "on 10.1.0.21, route packets to 198.51.100.7 through",
		},
		{
			name: "director that does not route", table: table, flows: []flow{inState("10.1.0.21:443", "SYN_RECV", 2)},
			change: func(d *diagnosis) { d.sysctls.forwards = false },
			facts:  []string{open}, causes: []api.CauseCode{api.CauseNoAnswer}, message: "half open", remedy: "run on each director: sysctl -w net.ipv4.ip_forward=1",
		},
		{
			name: "direct routing without the address", table: shop(func(s *ipvs.Service) { s.Destinations[0].Forward = ipvs.DRoute }), flows: []flow{inState("10.1.0.21:443", "SYN_RECV", 2)},
			facts: []string{open}, causes: []api.CauseCode{api.CauseNoAnswer}, message: "half open", remedy: "add 10.9.0.100 to lo",
		},
		{
			name: "resets", table: table, flows: []flow{inState("10.1.0.21:443", "CLOSE", 2)},
			facts: []string{open}, causes: []api.CauseCode{api.CauseReset}, message: "10.1.0.21:443 or the client", remedy: "ipvs-ha check tcp 10.1.0.21:443",
		},
		{
			name: "every port", table: shop(func(s *ipvs.Service) { s.Destinations[0].Addr = netip.MustParseAddrPort("10.1.0.21:0") }), flows: []flow{inState("10.1.0.21:443", "ESTABLISHED", 2)},
			facts: []string{open, "the client has connections to 10.1.0.21:443 (2 ESTABLISHED)"},
		},
		{
			name: "dead server with connections", table: table, flows: []flow{inState("10.1.0.21:443", "ESTABLISHED", 2)},
			change: func(d *diagnosis) {
				d.health = []api.ServerHealth{{Address: d.servers[0].Addr, State: api.ServerDown, Check: "tcp", Reason: "timeout"}}
			},
			facts: []string{open}, causes: []api.CauseCode{api.CauseDown}, message: "(tcp: timeout), and the client has connections to it", remedy: "repair the server",
		},
		{
			name: "a client hangs on a dead server", table: table, flows: []flow{inState("10.1.0.21:443", "ESTABLISHED", 2)},
			change: func(d *diagnosis) {
				d.health = []api.ServerHealth{{Address: d.servers[0].Addr, State: api.ServerDown, Check: "tcp", Reason: "timeout"}}
				d.health[0].Phase = ipvs.PhaseLeaving
			},
			facts: []string{open, "the connections to 10.1.0.21:443 end only when it has answered no probe at all for 30s"}, causes: []api.CauseCode{api.CauseDown}, message: "the client has connections to it", remedy: ":443 --remove-after 30s",
		},
		{
			name: "a client hangs until remove_after", table: shop(func(s *ipvs.Service) { s.Checks, s.Health.RemoveAfter = "tcp", 60 }),
			flows: []flow{inState("10.1.0.21:443", "ESTABLISHED", 2)},
			change: func(d *diagnosis) {
				d.health = []api.ServerHealth{{Address: d.servers[0].Addr, State: api.ServerDown, Check: "tcp", Reason: "timeout"}}
				d.health[0].Phase = ipvs.PhaseLeaving
			},
			facts:  []string{open, "the connections to 10.1.0.21:443 end when it has failed for 1m (health.remove_after)"},
			causes: []api.CauseCode{api.CauseDown}, message: "the client has connections to it", remedy: "repair the server",
		},
		{
			name: "no healthy server, and a client that has not tried", table: table,
			change: func(d *diagnosis) {
				d.servers[1].Weight = 0
				d.health = []api.ServerHealth{{Address: d.servers[0].Addr, State: api.ServerDown, Check: "tcp", Reason: "timeout"}}
			},
			facts:  []string{open, "no server is healthy, so new connections go to servers that fail their checks"},
			causes: []api.CauseCode{api.CauseDown}, message: "no server is healthy: 10.1.0.21:443 is down (tcp: timeout)", remedy: "repair the server; ipvs-ha health",
		},
		{
			name: "no healthy server, and connections", table: table, flows: []flow{inState("10.1.0.21:443", "SYN_RECV", 2)},
			change: func(d *diagnosis) {
				d.servers[1].Weight = 0
				d.health = []api.ServerHealth{{Address: d.servers[0].Addr, State: api.ServerDown, Check: "tcp", Reason: "timeout"}}
			},
			facts:  []string{open, "no server is healthy, so new connections go to servers that fail their checks"},
			causes: []api.CauseCode{api.CauseDown}, message: "no server is healthy: 10.1.0.21:443 is down (tcp: timeout), and the client", remedy: "repair the server; ipvs-ha health",
		},
		{
			name: "a VIP with a program", change: listening("127.0.0.1:443", "[::]:443"),
			facts: []string{open, "the table has no service on this port, and a program on d2 listens on [::]:443", "the network between the client and d2 is not examined, nor what the program answers"},
		},
		{
			name: "a VIP without a program", change: listening("0.0.0.0:22"),
			facts: []string{open}, causes: []api.CauseCode{api.CauseNoListener}, message: "no program on d2 listens on port 443", remedy: "start the program",
		},
		{
			name: "a program on another address", change: listening("10.9.0.12:443"),
			facts: []string{open}, causes: []api.CauseCode{api.CauseNoListener}, message: "listens on 10.9.0.12:443, but not on 10.9.0.100", remedy: "all addresses",
		},
		{
			name: "no packet", table: table, change: func(d *diagnosis) { d.others = []ipvs.ServiceKey{ipvs.ServiceMarked(ipvs.IPv4, 7)} },
			facts: []string{open, "the client has connections to fwmark://7"}, causes: []api.CauseCode{api.CauseNoPacket}, message: "do not arrive", remedy: "route",
		},
		{
			name: "not all connections are known", table: table, change: func(d *diagnosis) { d.partial = true },
			facts: []string{open}, unsure: true,
		},
		{
			name: "strict rp_filter", table: table, change: func(d *diagnosis) { d.address.link, d.way = "eth1", &way{refused: true, back: "eth0"} },
			facts: []string{open}, causes: []api.CauseCode{api.CauseRoute}, message: "that arrive on eth1: rp_filter", remedy: "eth1/rp_filter=2",
		},
		{
			name: "strict rp_filter, but the packets arrive", table: table, flows: []flow{inState("10.1.0.21:443", "ESTABLISHED", 1)},
			change: func(d *diagnosis) { d.way = &way{refused: true, back: "eth0"} },
			facts:  []string{open, "the client has connections to 10.1.0.21:443 (1 ESTABLISHED)"},
		},
		{
			name: "no route back", table: table, change: func(d *diagnosis) { d.way = &way{} },
			facts: []string{open}, causes: []api.CauseCode{api.CauseRoute}, message: "no route from 10.9.0.100 to 198.51.100.7",
		},
		{
			name: "the VIP's network is lost", table: table,
			change: func(d *diagnosis) {
				d.address.link = "eth1"
				d.faults = []api.Fault{{Code: "vip-isolated", Interface: "eth2", Message: "other"}, {Code: "vip-isolated", Interface: "eth1", Message: "deaf"}}
			},
			facts: []string{open}, causes: []api.CauseCode{api.CauseDirector}, message: "on d2, deaf",
		},
		{
			name: "no question for ARP", table: table, flows: []flow{inState("10.1.0.21:443", "ESTABLISHED", 1)},
			change: func(d *diagnosis) { d.address.unasked = errors.New("no socket") },
			facts:  []string{open, "the client has connections to 10.1.0.21:443 (1 ESTABLISHED)"}, unsure: true,
		},
		{
			name: "no lease", table: table, change: func(d *diagnosis) { d.address.serves = false },
			causes: []api.CauseCode{api.CauseNotServed}, message: "no lease", remedy: "ipvs-ha status",
		},
		{
			name: "does not serve", table: table, change: func(d *diagnosis) { d.blocked = "IPVS is not available" },
			facts: []string{open}, causes: []api.CauseCode{api.CauseNotServed}, message: "d2 does not serve: IPVS is not available", remedy: "ipvs-ha status",
		},
		{
			name: "no address", table: table, change: func(d *diagnosis) { d.address.fault = "eth1 is down" },
			causes: []api.CauseCode{api.CauseNotServed}, message: "d2 does not have 10.9.0.100: eth1 is down", remedy: "ipvs-ha status",
		},
		{
			name: "not in the kernel", table: table, change: func(d *diagnosis) { d.servers, d.missing = nil, errors.New("no such scheduler") },
			facts: []string{open}, causes: []api.CauseCode{api.CauseNotServed}, message: "no such scheduler", remedy: "ipvs-ha status",
		},
		{
			name: "no VIP", table: table, change: func(d *diagnosis) { d.key.Addr = netip.MustParseAddr("10.9.0.101") },
			causes: []api.CauseCode{api.CauseNoService}, message: "10.9.0.101 is not a VIP", remedy: "ipvs-ha vip list",
		},
		{
			name: "deleted service", table: ipvs.Table{}, causes: []api.CauseCode{api.CauseNoService},
			message: "the table has no service tcp://10.9.0.100:443; it was deleted 3 min ago at revision 127 by anna", remedy: "add the service",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			d := diagnosis{
				now: now, node: "d2", client: netip.MustParseAddr("198.51.100.7"), key: key, table: tt.table,
				history: []*fsm.Revision{{Number: 120, Table: table}, {Number: 127, Table: tt.table, Time: now.Add(-3 * time.Minute), By: "anna"}},
				address: address{managed: true, serves: true, fence: vip.FenceOpen},
				flows:   tt.flows, sysctls: sysctls{leavesZero: true, forwards: true},
			}
			if s := tt.table.Service(key); s != nil {
				for _, one := range s.Destinations {
					d.servers = append(d.servers, ipvs.DestinationEntry{Destination: one})
				}
			}
			if tt.change != nil {
				tt.change(&d)
			}
			got := d.judge()
			if diff := cmp.Diff(tt.facts, got.Facts); diff != "" {
				t.Errorf("facts (-want +got)\n%s", diff)
			}
			if len(got.Causes) == 0 && len(got.Unexamined) > 0 != tt.unsure {
				t.Errorf("unexamined: %q", got.Unexamined)
			}
			var codes []api.CauseCode
			for _, c := range got.Causes {
				codes = append(codes, c.Code)
			}
			if diff := cmp.Diff(tt.causes, codes); diff != "" {
				t.Errorf("causes (-want +got)\n%s", diff)
			}
			if len(codes) > 0 && (!strings.Contains(got.Causes[0].Message, tt.message) || !strings.Contains(got.Causes[0].Remedy, tt.remedy)) {
				t.Errorf("%+v\nwant %q and %q", got.Causes[0], tt.message, tt.remedy)
			}
		})
	}
}

// TestFlowsOfOneClient: the agent's reader has the entries of all clients.
func TestFlowsOfOneClient(t *testing.T) {
	table := shop(func(s *ipvs.Service) {
		s.Persistence = ipvs.Persistence{Timeout: 300, Netmask: netip.MustParseAddr("255.255.255.0")}
	})
	at, virtual := netip.MustParseAddrPort, netip.MustParseAddrPort("10.9.0.100:443")
	e := New(Config{OnHost: true, Connections: func(_ context.Context, each func(*conns.Connection) error) (err error) {
		for _, c := range []conns.Connection{
			{Client: at("198.51.100.7:40000"), Server: at("10.1.0.21:443"), State: 1},
			{Client: at("198.51.100.8:40000"), Server: at("10.1.0.22:443"), State: 1},
			{Client: at("198.51.100.0:0"), Server: at("10.1.0.21:443"), Flags: conns.Template},
			{Client: at("198.51.0.0:0"), Server: at("10.1.0.22:443"), Flags: conns.Template},
			{Client: at("[2001:db8::]:0"), Server: at("10.1.0.22:443"), Flags: conns.Template},
		} {
			c.Protocol, c.Virtual = uint8(ipvs.TCP), virtual
			err = errors.Join(err, each(&c))
		}
		return err
	}})

	got, err := e.flowsOf(t.Context(), table, netip.MustParseAddr("198.51.100.7"))
	const want = "[10.1.0.21:443 (1 NONE) 10.1.0.21:443 (1 ESTABLISHED)]"
	if err != nil || len(got) != 1 || fmt.Sprint(got[ipvs.ServiceAt(ipvs.TCP, virtual)]) != want {
		t.Errorf("%v, %v; want %s", got, err, want)
	}
}

// TestFlows: connections are assigned to services, and templates only to clients of their network.
func TestFlows(t *testing.T) {
	table := shop(func(s *ipvs.Service) {
		s.Persistence = ipvs.Persistence{Timeout: 300, Netmask: netip.MustParseAddr("255.255.255.0")}
	})
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:443"))
	f := flows{table: table, client: netip.MustParseAddr("198.51.100.7"), found: map[flowKey]flow{}}
	template := inState("10.1.0.21:443", "NONE", 1).Connection
	f.add(template) // of 198.51.100.7 alone, from before the netmask
	for range 2 {
		f.add(inState("10.1.0.21:443", "ESTABLISHED", 1).Connection)
	}
	template.Client = netip.MustParseAddrPort("198.51.100.0:0")
	f.add(template)
	template.Server = netip.MustParseAddrPort("10.1.0.22:65535") // abandoned
	f.add(template)
	other := inState("10.1.0.23:80", "SYN_RECV", 1).Connection
	other.Virtual = netip.MustParseAddrPort("10.9.0.100:80")
	f.add(other)
	got := f.byService()
	if list := got[key]; len(got) != 2 || len(list) != 2 || !list[0].Template() || list[0].Client.Addr() != template.Client.Addr() || list[1].String() != "10.1.0.21:443 (2 ESTABLISHED)" {
		t.Errorf("%+v", got)
	}
	if list := got[ipvs.ServiceAt(ipvs.TCP, other.Virtual)]; len(list) != 1 || !list[0].all("SYN_RECV") {
		t.Errorf("%+v", list)
	}
}

// listening gives a director that never had the service these sockets.
func listening(at ...string) func(*diagnosis) {
	return func(d *diagnosis) {
		d.history, d.listeners = nil, &listeners{}
		for _, text := range at {
			d.listeners.at = append(d.listeners.at, netip.MustParseAddrPort(text))
		}
	}
}

func TestReadListeners(t *testing.T) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	for protocol, at := range map[ipvs.Protocol]net.Addr{ipvs.TCP: tcp.Addr(), ipvs.UDP: udp.LocalAddr()} {
		if l := readListeners(protocol); l.err != nil || !slices.Contains(l.at, netip.MustParseAddrPort(at.String())) {
			t.Errorf("%v: %v, %v; want %s among them", protocol, l.at, l.err, at)
		}
	}
}
