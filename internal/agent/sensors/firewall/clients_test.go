package firewall

import (
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// useTable gives w a table, with all VIPs on eth0.
func useTable(t *testing.T, w *Watcher, json string) {
	t.Helper()
	var table ipvs.Table
	if err := table.UnmarshalJSON([]byte("{" + json + "}")); err != nil {
		t.Fatal(err)
	}
	w.cfg.Table = func() ipvs.Table { return table }
	w.cfg.VIPs = func() (list []vip.Address) {
		for _, v := range table.AllVIPs() {
			list = append(list, vip.Address{Prefix: v.Prefix, Interface: "eth0"})
		}
		return list
	}
}

// programNotes returns the notes about a tracked program that listens on port 80 of all addresses.
func programNotes(t *testing.T, w *Watcher) []fault.Fault {
	t.Helper()
	p := programs{cfg: settings(t, "{process: nginx}")}
	for _, at := range []netip.AddrPort{netip.MustParseAddrPort("0.0.0.0:80"), netip.MustParseAddrPort("[::]:80")} {
		p.sockets = append(p.sockets, host.Socket{Protocol: unix.IPPROTO_TCP, Local: at})
		p.listeners = append(p.listeners, track.Listener{Address: at, Program: "nginx"})
	}
	h, err := w.read()
	if err != nil {
		t.Fatal(err)
	}
	return w.door(h).closedVIPs(p)
}

func TestKernelOnlyClientsCount(t *testing.T) {
	testenv.Program(t, "iptables-nft")
	w, look := beside(t)
	look(links + `ip neighbour add 10.9.0.42 lladdr 02:00:00:00:00:12 dev eth0; ip neighbour add 10.9.0.43 lladdr 02:00:00:00:00:43 dev eth0
		ip link add vpn0 type veth peer name peer3; ip link set vpn0 arp off up; ip addr add 10.9.3.11/24 dev vpn0; ip addr add 10.9.4.1/30 dev eth1`)
	w.cfg.Members = func() Members {
		known := Members{MACs: []string{"02:00:00:00:00:12"}}
		for _, a := range []string{"10.9.0.12", "10.9.0.13", "10.9.4.2", "fd00::12"} {
			known.Addresses = append(known.Addresses, netip.MustParseAddr(a))
		}
		return known
	}
	xtables := func(match string) string {
		return "nft flush ruleset; iptables-nft -P INPUT DROP; iptables-nft -A INPUT " + match + " -j ACCEPT\n"
	}
	const open, closed, closedService = 0, 1, 2
	for _, c := range []struct {
		script string
		want   int
	}{
		{admitting("ip saddr 10.9.0.12 accept"), closed},
		{admitting("ip saddr { 10.9.0.12, 10.9.0.13 } tcp dport 80 accept"), closed},
		{admitting("ip saddr { 10.9.0.11-10.9.0.13, 127.0.0.0/8 } accept"), closed},
		{admitting("ip saddr 10.9.0.11-10.9.0.13 accept"), closed},
		{admitting("ip saddr != 10.9.0.11-10.9.0.13 drop; accept"), closed},
		{admitting("ip saddr 10.9.0.12/31 accept; ip saddr 10.9.4.0/30 accept"), closed},
		{admitting("ip saddr . tcp dport { 10.9.0.12 . 80, 10.9.0.50 . 81 } accept"), closed},
		{admitting("ip saddr vmap { 10.9.0.12 : accept, 10.9.0.50 : drop }"), closed},
		{admitting("ip saddr 10.9.0.42 accept"), closed},
		{admitting("ip saddr { 10.9.1.11, 10.9.0.100 } accept; fib saddr type local accept"), closed},
		{admitting("iifname eth1 accept"), closed},
		{admitting("tcp sport 7400 accept; ct direction reply accept; ct status assured accept"), closed},
		{admitting("ip6 saddr { fd00::12, fe80::/10, ::1 } accept"), closed},
		{xtables("-s 10.9.0.12"), closed},
		{xtables("-m iprange --src-range 10.9.0.11-10.9.0.13"), closed},
		{xtables("-m addrtype --src-type LOCAL"), closed},
		{admitting("ip saddr 10.9.0.21 accept"), closedService},
		{admitting("ip saddr 10.9.0.0/24 accept"), open},
		{admitting("ip saddr 10.9.0.12 accept; ip saddr 192.0.2.7 accept"), open},
		{admitting("ip saddr { 10.9.0.12, 10.9.0.43 } accept"), open},
		{admitting("ip saddr { 10.9.0.11-10.9.0.14, 127.0.0.0/8 } accept"), open},
		{admitting("ip saddr 10.9.0.10-10.9.0.13 accept"), open},
		{admitting("ip saddr != 10.9.0.12 accept"), open},
		{admitting("ip saddr 10.9.0.12 accept; limit rate 5/second accept"), open},
		{admitting("tcp sport 1024-65535 accept"), open},
		{admitting("iifname eth0 accept"), open},
		{admitting("iifname vpn0 accept"), open},
		{admitting("ip6 saddr { fd00::12, fd00::14 } accept"), open},
		{xtables("-m iprange --src-range 10.9.0.11-10.9.0.14"), open},
		{xtables("-m iprange ! --src-range 10.9.0.11-10.9.0.13"), open},
		{xtables("-m addrtype ! --src-type LOCAL"), open},
	} {
		address, service, server := "10.9.0.100", "10.9.0.100:80", "10.9.0.21:80"
		if strings.Contains(c.script, "ip6") {
			address, service, server = "fd00::100", "[fd00::100]:80", "[fd00::21]:80"
		}
		useTable(t, w, `"services":[{"service":"tcp://`+service+`","destinations":[{"address":"`+server+`"}]}]`)
		notes := look(c.script)
		ofService := w.cfg.Table
		useTable(t, w, `"vips":[{"address":"`+address+`"}]`)
		if found := programNotes(t, w); (len(found) == 1 && strings.HasSuffix(found[0].Message, noClients)) != (c.want == closed) || len(found) > 0 && c.want != closed {
			t.Errorf("%s: for a program: %+v", c.script, found)
		}
		w.cfg.Table = ofService
		switch {
		case len(notes) == 0 && c.want == open:
		case len(notes) != 1 || c.want == open || notes[0].Code != fault.VIPPortsClosed:
			t.Errorf("%s: for a service: %+v", c.script, notes)
		case len(look(commandOf(notes[0]))) > 0:
			t.Errorf("%s: wrong remedy: %s", c.script, notes[0].Remedy)
		}
	}

	useTable(t, w, `"services":[{"service":"tcp://10.9.0.100:80","destinations":[{"address":"10.9.1.21:80","forward":"masq"}]}]`)
	const forward = "nft 'flush ruleset; table inet filter { chain c { type filter hook forward priority 0; policy drop; ip daddr "
	if notes := look(forward + "10.9.0.12 accept; }; }'"); len(notes) != 1 || notes[0].Code != fault.VIPPortsClosed || !strings.Contains(notes[0].Message, "the replies of") {
		t.Errorf("replies only to a member: %+v", notes)
	}
	if notes := look(forward + "192.0.2.0/24 oifname eth1 accept; }; }'"); len(notes) > 0 {
		t.Errorf("replies to clients: %+v", notes)
	}
}

func TestKernelFaultsNameTheirGroups(t *testing.T) {
	w, look := beside(t)
	look(links)
	const (
		vips     = `"vips":[{"address":"10.9.0.100"}],"groups":{"b":{"vips":["10.9.0.101"]},"c":{"vips":["10.9.0.102"]}}`
		services = `,"services":[{"service":"tcp://10.9.0.100:80"},{"service":"tcp://10.9.0.101:80"},{"service":"tcp://10.9.0.102:80","destinations":[{"address":"10.9.0.21:80"}]}]`
	)
	want := ipvs.GroupNamesOf("default", "c")
	for rules, code := range map[string]fault.Code{"": fault.Firewall, "ip saddr 10.9.0.11 accept": fault.VIPPortsClosed} {
		useTable(t, w, vips+services)
		if found := look(admitting("ip daddr 10.9.0.101 accept;" + rules)); len(found) != 1 || found[0].Code != code || found[0].Service != web || found[0].Groups != want {
			t.Errorf("services behind %q: %+v", rules, found)
		}
		useTable(t, w, vips)
		if found := programNotes(t, w); len(found) != 1 || found[0].Address != web.Addr || found[0].Groups != want {
			t.Errorf("a program behind %q: %+v", rules, found)
		}
	}
	useTable(t, w, vips+services)
	if found := look(admitting("ct state invalid drop; accept")); len(found) != 1 || found[0].Subject != (fault.Subject{}) {
		t.Errorf("clients are served if only their closing packets are dropped: %+v", found)
	}
}
