package connsync

import (
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// TestUse: which entries of a standby belong to its own clients.
func TestUse(t *testing.T) {
	addr, at := netip.MustParseAddr, netip.MustParseAddrPort
	const vip, mark = "10.9.0.100:80", "0.0.0.7:0"
	subnet := ipvs.Persistence{Timeout: 60, Netmask: addr("255.255.255.0")}
	h := clients{
		table: ipvs.TableOf(
			ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, at(vip)), Persistence: subnet},
			ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, 7), Persistence: subnet},
		),
		vips:      map[netip.Addr]bool{at(vip).Addr(): true, addr("10.9.0.101"): true},
		pending:   map[netip.Addr]bool{addr("10.9.0.101"): true},
		addresses: map[netip.Addr]bool{addr("10.9.0.12"): true, addr("fd09::12"): true},
		behind:    netip.MustParsePrefix("172.17.0.0/16").Contains,
	}
	for _, tt := range []struct {
		name, client, virtual string
		local                 bool
		want                  conns.Use
	}{
		{"a program", "10.9.0.12:4000", vip, true, conns.Own},
		{"a program, IPv6", "[fd09::12]:4000", "[fd09::100]:80", true, conns.Own},
		{"a program that uses a copy", "10.9.0.12:4000", vip, false, conns.Own},
		{"a program's template", "10.9.0.12:0", vip, true, conns.Own},
		{"a container", "172.17.0.2:4000", vip, true, conns.Own},
		{"a container's template", "172.17.0.0:0", mark, true, conns.Own},
		{"another director's container", "172.17.0.2:4000", vip, false, conns.Copy},
		{"a service at another address", "10.9.0.51:4000", "10.96.0.1:443", true, conns.Own},
		{"a copy for another address", "10.9.0.51:4000", "10.96.0.1:443", false, conns.Copy},
		{"a client from the time as owner", "10.9.0.51:4000", vip, true, conns.Copy},
		{"a client of a VIP that waits", "10.9.0.51:4000", "10.9.0.101:80", true, conns.Own},
		{"a copy for that VIP", "10.9.0.51:4000", "10.9.0.101:80", false, conns.Own},
		{"a template from that time", "10.8.0.0:0", mark, true, conns.Shared},
		{"a copy for this host's network", "10.9.0.0:0", vip, false, conns.Shared},
		{"the same with a mark", "10.9.0.0:0", mark, false, conns.Shared},
		{"a copy for another network", "10.8.0.0:0", vip, false, conns.Copy},
	} {
		c := conns.Connection{Client: at(tt.client), Virtual: at(tt.virtual), Local: tt.local}
		if tt.virtual != mark {
			c.Protocol = uint8(ipvs.TCP)
		}
		if c.Client.Port() == 0 {
			c.Flags = conns.Template
		}
		if got := h.use(&c); got != tt.want {
			t.Errorf("%s: %d, want %d", tt.name, got, tt.want)
		}
	}
}
