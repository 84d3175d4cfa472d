package why

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

// tableCounter is a kernel that has a table.
type tableCounter struct{ table ipvs.Table }

func (c tableCounter) Destinations(_ context.Context, k ipvs.ServiceKey) ([]ipvs.DestinationEntry, error) {
	if s := c.table.ForKernel().Service(k); s != nil {
		return []ipvs.DestinationEntry{{Destination: s.Destinations[0]}}, nil
	}
	return nil, os.ErrNotExist
}

func TestAdvice(t *testing.T) {
	const (
		tcp, udp, snat = "tcp://10.9.0.100:80", "udp://10.9.0.100:80", ", snat: auto"
		vip, d1, d2    = "10.9.0.100", "10.9.0.11", "10.9.0.12"
		r1, fine       = "10.9.0.21", "Causes:[] Nodes:[] Unexamined:[]"
	)
	for name, c := range map[string]struct{ service, server, forward, client, state, want string }{
		"a port list":            {"'tcp://10.9.0.100:80,443'", r1, "droute", "", "ESTABLISHED", fine},
		"both protocols":         {"tcp+udp://10.9.0.100:80", r1, "droute", "", "ESTABLISHED", fine},
		"an expired session":     {tcp, r1, "droute", "", "", "idle for too long"},
		"other sessions":         {tcp, r1, "droute", "", "ESTABLISHED", "idle for 15m; to keep it, raise timeouts.tcp"},
		"masq on a standby":      {tcp, d2, "masq", "", "SYN_RECV", "if so, give the service snat"},
		"snat on a standby":      {tcp + snat, d2, "masq", "", "ESTABLISHED", "a move resets"},
		"a pool":                 {tcp + ", snat: [10.9.0.101, 10.9.0.102]", r1, "masq", "", "SYN_RECV", "route to each of 10.9.0.101, 10.9.0.102"},
		"a protocol":             {"udp://10.9.0.100:69" + snat, r1, "masq", "", "", "Unexamined:[whether the protocol works: with snat, TFTP"},
		"UDP with droute":        {udp, r1, "droute", "", "UDP", "bind the VIP"},
		"UDP on the owner":       {udp + snat, d1, "masq", "", "UDP", fine},
		"UDP within the owner":   {udp + snat, d1, "masq", vip, "UDP", "bind 10.9.0.11"},
		"the owner's own client": {udp + snat, d1, "masq", d1, "", "ipvs-ha why 10.9.0.100 " + udp},
	} {
		node := nodetest.New(nil)
		node.Elect("d1", "d1")
		table := node.Apply(t, fmt.Sprintf("services: [{service: %s, destinations: [{address: %s, forward: %s}]}]", c.service, c.server, c.forward)).Table()
		for s := range table.Services() {
			d := diagnosis{key: s.Key, asked: s.Key, table: table, client: netip.MustParseAddr(cmp.Or(c.client, "192.0.2.7")), sysctls: sysctls{forwards: true}}
			if c.state != "" {
				d.flows = []flow{inState(c.server+":80", c.state, 1)}
			}
			if c.state == "UDP" {
				d.flows[0].Protocol = "UDP"
			}
			New(Config{Counter: tableCounter{table}, Timeouts: memkernel.New().Timeouts}).examineKernel(t.Context(), &d)
			d.findDirectors(s, func(a netip.Addr) bool { return a.String() != r1 }, func(a netip.Addr) bool { return a.String() == d1 || a.String() == vip })
			if got := fmt.Sprintf("%+v", d.judge()); !strings.Contains(got, c.want) {
				t.Errorf("%s: %s, want %q", name, got, c.want)
			}
		}
	}
}

func TestDataConnectionsOfFTPNeedNoService(t *testing.T) {
	f := flows{table: shop(func(s *ipvs.Service) { s.Key.Port = 21 }), found: map[flowKey]flow{}}
	for _, port := range []string{"20", "21", "80", "30000"} {
		c := inState("10.1.0.21:"+port, "ESTABLISHED", 1).Connection
		c.Virtual = netip.MustParseAddrPort("10.9.0.100:" + port)
		f.add(c)
	}
	if got := f.byService(); len(got) != 2 {
		t.Errorf("%v, want the ports 21 and 80", got)
	}
}

func TestUDPProgramsShouldBindTheVIP(t *testing.T) {
	for bound, doubts := range map[string]int{"0.0.0.0:53": 1, "10.9.0.100:53": 0} {
		var f findings
		l := listeners{at: []netip.AddrPort{netip.MustParseAddrPort(bound)}}
		diagnosis{key: ipvs.ServiceAt(ipvs.UDP, netip.MustParseAddrPort("10.9.0.100:53")), listeners: &l}.judgeListener(&f)
		if len(f.Unexamined) != doubts {
			t.Errorf("%s: %+v", bound, f)
		}
	}
}
