package firewall

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// TestKernelComparison lets one host be first the standby, and then the owner.
func TestKernelComparison(t *testing.T) {
	testenv.Program(t, "iptables-nft")
	w, run := beside(t)
	run(links)
	listener, err := net.Listen("tcp", ":80")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	w.cfg.Members = func() Members { return Members{Addresses: []netip.Addr{netip.MustParseAddr("10.9.0.12")}} }

	const vips, web80 = `"vips":[{"address":"10.9.0.100"},{"address":"fd00::100"}]`, "10.9.0.100:80"
	service := func(key string) string { return `,"services":[{"service":"` + key + `"}]` }
	closed, closed80 := admitting("ip saddr 10.9.0.12 accept"), "tcp://10.9.0.100:80 measured"
	for _, tt := range []struct {
		name, services, tracked, clients string
		standby, owner                   string
		unmeasured, idle                 bool
		want                             string
	}{
		{name: "only the peer is admitted", clients: web80, standby: closed, want: closed80},
		{name: "IPv6", clients: "[fd00::100]:80", standby: admitting("meta nfproto ipv4 accept"), want: "tcp://[fd00::100]:80 measured"},
		{name: "iptables", clients: web80, standby: "nft flush ruleset; iptables-nft -A INPUT -p tcp --dport 80 -j REJECT", want: closed80},
		{name: "some clients are admitted", clients: web80, standby: admitting("ip saddr 192.0.2.0/24 accept")},
		{name: "an allow-list on the owner", clients: web80, standby: closed, owner: admitting("ip saddr 192.0.2.0/24 accept"), want: closed80 + " restricted"},
		{name: "closed everywhere", clients: web80, standby: closed, owner: closed},
		{name: "a retired port", clients: "10.9.0.100:81", standby: closed},
		{name: "no clients", tracked: web80, standby: closed},
		{name: "not measured", tracked: web80, standby: closed, unmeasured: true, want: "tcp://10.9.0.100:80 unknown"},
		{name: "a UDP program", tracked: "10.9.0.100:53/udp", standby: closed, want: "udp://10.9.0.100:53 main"},
		{name: "beside a web server", tracked: "10.9.0.100:53/udp", clients: web80, standby: admitting("tcp dport 80 accept"), want: "udp://10.9.0.100:53 unknown"},
		{name: "a higher UDP port", tracked: web80 + " 10.9.0.100:161/udp", standby: closed, want: "udp://10.9.0.100:161 unknown"},
		{name: "a TCP service", services: service("tcp://10.9.0.100:81"), clients: "10.9.0.100:81", standby: closed, want: "tcp://10.9.0.100:81 measured"},
		{name: "a TCP service without clients", services: service("tcp://10.9.0.100:81"), standby: closed},
		{name: "a UDP service", services: service("udp://10.9.0.100:53"), standby: closed, want: "udp://10.9.0.100:53 counted"},
		{name: "an idle UDP service", services: service("udp://10.9.0.100:53"), standby: closed, idle: true},
		{name: "a whole range", services: service("udp://[fd00::100]:5000-9000"), standby: admitting("meta l4proto tcp accept"), want: "udp://[fd00::100]:5000 counted"},
		{name: "inside a range", services: service("udp://10.9.0.100:50-59"), standby: admitting("udp dport != 53-56 accept"), want: "udp://10.9.0.100:53 counted"},
		{name: "a mark", services: service("fwmark://7"), clients: "10.9.0.100:81", standby: closed, want: "tcp://10.9.0.100:81 measured"},
	} {
		var table ipvs.Table
		if err := table.UnmarshalJSON([]byte("{" + vips + tt.services + "}")); err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		w.cfg.Table = func() ipvs.Table { return table }
		var listeners []track.Listener
		for text := range strings.FieldsSeq(tt.tracked) {
			text, udp := strings.CutSuffix(text, "/udp")
			listeners = append(listeners, track.Listener{Address: netip.MustParseAddrPort(text), UDP: udp, Program: "x"})
		}
		var measured []netip.AddrPort
		for text := range strings.FieldsSeq(tt.clients) {
			measured = append(measured, netip.MustParseAddrPort(text))
		}
		c := w.Comparer(ComparerConfig{
			Settings: func() *configs.Config { return settings(t, "{process: x}") }, Listeners: func() []track.Listener { return listeners },
			Measured: func() ([]netip.AddrPort, bool) { return measured, !tt.unmeasured },
			Draws:    func(ipvs.Table, netip.Addr) bool { return true },
			Service: func(context.Context, ipvs.ServiceKey) (ipvs.ServiceEntry, error) {
				return ipvs.ServiceEntry{Stats: ipvs.Stats{InPackets: either[uint64](tt.idle, 0, 9)}}, nil
			},
		})
		closures := func(script string) []fault.Fault {
			run(script)
			list, err := c.closed.look(nil)
			if err != nil {
				t.Fatal(err)
			}
			return list
		}

		var asked []ipvs.ServiceKey
		var remedies []string
		for _, f := range closures(tt.standby) {
			asked, remedies = append(asked, f.Service), append(remedies, commandOf(f))
		}
		if left := closures(strings.Join(remedies, "\n")); len(left) > 0 {
			t.Errorf("%s: after %q: %+v", tt.name, remedies, left)
		}

		run("nft flush ruleset\n" + tt.owner)
		uses, err := c.Uses(t.Context(), asked)
		var got []string
		for _, u := range uses {
			got = append(got, fmt.Sprint(u.Port, " ", u.Basis, either(u.Restricted, " restricted", "")))
		}
		if strings.Join(got, ", ") != tt.want || err != nil {
			t.Errorf("%s: %q of %v, want %q; %v", tt.name, got, asked, tt.want, err)
		}
	}
}

// TestBothLooksMustAgree: while a script loads the rules one by one, each look may find another port closed.
func TestBothLooksMustAgree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second, both := fault.Fault{Message: "port 80"}, fault.Fault{Message: "port 443"}, fault.Fault{Message: "port 25"}
		looks := [][]fault.Fault{{first, both}, {second, both}}
		p := &Ports{look: func([]fault.Fault) ([]fault.Fault, error) {
			notes := looks[0]
			looks = looks[1:]
			return notes, nil
		}}

		if got := p.Notes(); !slices.Equal(got, []fault.Fault{both}) {
			t.Errorf("%v, want only port 25", got)
		}
	})
}
