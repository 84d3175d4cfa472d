package serverprobe

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster/portcheck"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestAnswersOfAServer(t *testing.T) {
	virtual, server := netip.MustParseAddrPort("10.9.0.100:80"), netip.MustParseAddrPort("10.9.0.21:80")
	direct := way{index: 2, direct: true, mac: net.HardwareAddr{1}}
	accepts, resets := &echo{index: 2, mac: direct.mac}, &echo{reset: true}
	tcp := func(forward ipvs.Forward) Probe {
		return Probe{Service: &ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, virtual)}, Destination: ipvs.Destination{Addr: server, Forward: forward, Weight: 1}}
	}
	droute, udp := tcp(ipvs.DRoute), tcp(ipvs.DRoute)
	udp.Service.Key.Protocol = ipvs.UDP
	snat := tcp(ipvs.Masq)
	snat.Service.SNAT.Address = netip.MustParseAddr("10.9.0.101")
	list := func(ports string) Probe {
		u := tcp(ipvs.DRoute)
		if err := u.Service.Key.UnmarshalText([]byte("tcp://10.9.0.100:" + ports)); err != nil {
			t.Fatal(err)
		}
		return u
	}
	for name, c := range map[string]struct {
		probe      Probe
		got        *echo
		own        portcheck.State
		want, part string
	}{
		"it works":               {droute, accepts, portcheck.Open, "", ""},
		"masq works":             {tcp(ipvs.Masq), accepts, portcheck.Open, "", ""},
		"snat by another way":    {snat, &echo{index: 3}, portcheck.Open, "", ""},
		"snat, no way back":      {snat, nil, portcheck.Open, "server-setup", "but not 10.9.0.101"},
		"a list, no program":     {list("80,443"), resets, portcheck.Refused, "server-silent", "no program listens on port 80"},
		"a range, a closed port": {list("80-89"), resets, portcheck.Refused, "", ""},
		"no VIP on lo":           {droute, nil, portcheck.Open, "server-setup", "arp_ignore=1 and arp_announce=2, then add 10.9.0.100 to lo"},
		"another gateway":        {tcp(ipvs.Masq), nil, portcheck.Open, "server-setup", "default gateway"},
		"no tunnel":              {tcp(ipvs.Tunnel), nil, portcheck.Refused, "server-setup", "tunnel interface"},
		"rp_filter, the cause":   {tcp(ipvs.Tunnel), nil, portcheck.Open, "server-setup", "its rp_filter drops"},
		"rp_filter, the remedy":  {tcp(ipvs.Tunnel), nil, portcheck.Open, "server-setup", "net.ipv4.conf.all.rp_filter=0"},
		"only its own address":   {droute, resets, portcheck.Open, "server-setup", "listens only"},
		"no program":             {droute, resets, portcheck.Refused, "server-silent", "no program listens on port 80"},
		"down":                   {droute, nil, portcheck.Dropped, "server-silent", "neither"},
		"UDP, and a reset":       {udp, resets, portcheck.Refused, "", ""},
		"UDP, and no TCP":        {udp, nil, portcheck.Dropped, "unchecked", "it drops TCP"},
	} {
		if f := c.probe.judgeEcho(direct, virtual, c.got, c.own); string(f.Code) != c.want || !strings.Contains(f.Message+f.Remedy, c.part) {
			t.Errorf("%s: %+v, want %q with %q", name, f, c.want, c.part)
		}
	}
	if f := list("80,443").judgeEcho(direct, virtual, resets, portcheck.Open); !f.OnePort {
		t.Errorf("a program that listens only on its own address speaks for all ports: %+v", f)
	}
}

func TestPortOfAList(t *testing.T) {
	p := Probe{Service: &ipvs.Service{}, Destination: ipvs.Destination{Addr: netip.MustParseAddrPort("10.9.0.21:0")}}
	if err := p.Service.Key.UnmarshalText([]byte("tcp://10.9.0.100:21,443,3000-3999")); err != nil {
		t.Fatal(err)
	}
	for port, want := range map[uint16]struct {
		tried   uint16
		listens bool
	}{0: {21, true}, 443: {443, true}, 3000: {3000, false}} {
		p.Port = port
		if virtual, server := p.Ports(); virtual.Port() != want.tried || server.Port() != want.tried || p.listens() != want.listens {
			t.Errorf("with port %d, it tries %s and %s, and listens is %v", port, virtual, server, p.listens())
		}
	}
}
