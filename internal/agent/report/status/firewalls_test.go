package status

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/firewall"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func tcpPort(port uint16) ipvs.ServiceKey {
	return ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(vipA, port))
}

func TestStandbyIsComparedWithTheOwner(t *testing.T) {
	port := tcpPort(80)
	serves := func(basis firewall.Basis) wall {
		return wall{uses: []firewall.Use{{Asked: port, Port: port, Basis: basis}}}
	}
	own := func(code fault.Code, severity api.Severity) func(*api.NodeStatus) {
		return func(n *api.NodeStatus) {
			n.Faults = append(n.Faults, api.Fault{Code: string(code), Severity: severity, Service: port})
		}
	}

	for name, c := range map[string]struct {
		owner   wall
		hooked  bool
		standby func(*api.NodeStatus)
		want    api.Severity
	}{
		"clients":                    {owner: serves(firewall.Measured), want: api.Attention},
		"unknown clients":            {owner: serves(firewall.Unknown), want: api.Note},
		"no clients":                 {},
		"a hook":                     {owner: serves(firewall.Measured), hooked: true, want: api.Note},
		"drained":                    {owner: serves(firewall.Measured), standby: drained, want: api.Note},
		"beside its own note":        {owner: serves(firewall.Measured), standby: own(fault.VIPPortsClosed, api.Note), want: api.Attention},
		"a hook beside its own note": {owner: serves(firewall.Measured), hooked: true, standby: own(fault.VIPPortsClosed, api.Note)},
		"beside its own fault":       {owner: serves(firewall.Measured), standby: own(fault.Firewall, api.Attention)},
		"a kernel in memory":         {owner: wall{failure: peers.Unknown(peers.Uses)}},
		"a slow owner":               {owner: wall{failure: errors.New("timeout")}, want: api.Note},
	} {
		v := serve("d1", "d2", "d3")
		if c.standby != nil {
			v = v.with(c.standby, "d2")
		}
		compareFirewalls(v.nodes, []wall{c.owner, {closed: []firewall.Closure{{Ports: port, Hooked: c.hooked}}}, {}}, ipvs.Table{})
		var s api.Status
		v.judge(&s)

		var got api.Severity
		if i := slices.IndexFunc(s.Faults, func(f api.Fault) bool { return f.Code == string(fault.StandbyPortClosed) }); i >= 0 {
			got = s.Faults[i].Severity
		}
		if got != c.want || v.nodes[1].Unready(api.DefaultGroup) != nil {
			t.Errorf("%s: %q, want %q: %+v", name, got, c.want, s.Faults)
		}
	}
}

func TestManyClosedPorts(t *testing.T) {
	walls := make([]wall, 2)
	for port := range uint16(maxClosedPorts + 5) {
		key := tcpPort(port + 1)
		walls[1].closed = append(walls[1].closed, firewall.Closure{Ports: key})
		walls[0].uses = append(walls[0].uses, firewall.Use{Asked: key, Port: key, Basis: firewall.Unknown})
	}
	walls[0].closed = walls[1].closed[:2]
	if asked := closedElsewhere(walls, 0); len(asked) != maxClosedPorts+3 || len(closedElsewhere(walls, 1)) > 0 {
		t.Errorf("the owner is asked about %v", asked)
	}

	walls[0].closed = nil
	walls[0].uses[maxClosedPorts+4].Basis = firewall.Measured
	v := serve("d1", "d2")
	compareFirewalls(v.nodes, walls, ipvs.Table{})
	if list := v.nodes[1].Faults; len(list) != maxClosedPorts || !strings.Contains(list[0].Message, "has clients") || list[maxClosedPorts-1].More != 5 {
		t.Errorf("%+v", list)
	}
}
