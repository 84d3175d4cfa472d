package firewall

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestKernelDNATInFrontOfSNAT(t *testing.T) {
	testenv.Program(t, "iptables-nft")
	w, run := beside(t)
	run(links)
	tcp := func(at string) ipvs.ServiceKey { return ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort(at)) }
	table := ipvs.TableOf(ipvs.Service{Key: web, SNAT: ipvs.SNAT{Auto: true}}, ipvs.Service{Key: tcp("[fd00::100]:80"), SNAT: ipvs.SNAT{Auto: true}},
		ipvs.Service{Key: tcp("10.9.0.100:81")})
	w.cfg.Table = func() ipvs.Table { return table }
	nft := func(rule string) string {
		return "nft 'table inet own { chain c { type nat hook prerouting priority -100; " + rule + "; }; }'"
	}
	const xt, leads, takes = "tables-nft -t nat -A PREROUTING -p tcp --dport 8000 -j ", "may lead connections to tcp://", "may take new connections"
	for _, c := range []struct {
		script, asked string
		kind          Kind
		want          string
	}{
		{nft("ip daddr 192.0.2.1 tcp dport 8000 dnat to 10.9.0.100:80"), "10.9.0.100:80", Replies, leads},
		{nft("ip daddr 192.0.2.1 tcp dport 8000 dnat to 10.9.0.100:80"), "192.0.2.1:8000", Opening, leads},
		{nft("ip daddr 192.0.2.1 dnat to 10.9.0.100"), "10.9.0.100:80", Replies, leads},
		{nft("tcp dport 8000 redirect to :80"), "10.9.0.100:80", Replies, leads},
		{nft("tcp dport 8000 dnat ip6 to [fd00::100]:80"), "[fd00::100]:80", Replies, leads},
		{dockerRules + "\nip" + xt + "DNAT --to 10.9.0.100:80", "10.9.0.100:80", Replies, leads},
		{"ip" + xt + "REDIRECT --to-ports 80", "10.9.0.100:8000", Opening, leads},
		{"ip6" + xt + "DNAT --to [fd00::100]:80", "[fd00::100]:80", Replies, leads},
		{nft("tcp dport 80 dnat ip to 10.9.2.2"), "10.9.0.100:80", Opening, takes},
		{nft("tcp dport 81 dnat ip to 10.9.2.2"), "10.9.0.100:81", Opening, takes},
		{dockerRules, "10.9.0.100:80", 0, ""},
		{nft("tcp dport 443 dnat ip to 10.9.0.100"), "10.9.0.100:80", 0, ""},
		{nft("tcp dport 8000 dnat ip to 10.9.0.100:81"), "10.9.0.100:81", 0, ""},
		{nft("ip saddr 10.9.0.8 tcp dport 8000 dnat to 10.9.0.100:80"), "10.9.0.100:80", 0, ""},
	} {
		run("nft flush ruleset; " + c.script)
		asked := tcp(c.asked)
		found := w.Translations(netip.MustParseAddr(either(asked.Addr.Is6(), "fd00::7", "10.9.0.7")), asked)
		right := len(found) == 1 && found[0].Kind == c.kind && strings.Contains(found[0].Message, c.want)
		if !either(c.want == "", len(found) == 0, right) {
			t.Errorf("%s, asked for %s: %+v", c.script, c.asked, found)
		}
	}
}

// Status and why must agree about the rules that take or miss a service's packets.
func TestKernelDNATNotes(t *testing.T) {
	testenv.Program(t, "iptables-nft")
	w, look := beside(t)
	look(links)
	w.cfg.Members = func() Members { return Members{Addresses: []netip.Addr{netip.MustParseAddr("10.9.0.12")}} }
	nft := func(rule string) string {
		return "nft 'table inet own { chain c { type nat hook prerouting priority -100; " + rule + "; }; }'"
	}
	published := func(on string) string {
		return strings.Replace(strings.Replace(dockerRules, "--dport 8080", on+" --dport 80", 1), ":FORWARD DROP", ":FORWARD ACCEPT", 1)
	}
	service := func(key, server, forward string) string {
		return `{"service":"tcp://` + key + `","destinations":[{"address":"` + server + `","forward":"` + forward + `"}]}`
	}
	var (
		droute     = service("10.9.0.100:80", "10.9.0.21:80", "droute")
		own        = service("10.9.0.100:80", "10.9.0.11:80", "droute")
		besideSNAT = droute + `,{"service":"tcp://10.9.0.100:81","snat":"auto"}`
		redirect   = nft("tcp dport 80 redirect to :8080")
		notrack    = "; nft 'table ip raw { chain c { type filter hook prerouting priority raw; ip daddr 10.9.0.100 notrack; }; }'"
	)
	check := func(name, services, script string, code fault.Code, text string) {
		t.Helper()
		useTable(t, w, `"services":[`+services+`]`)
		notes := look("nft flush ruleset; " + script)
		found := w.Translations(netip.MustParseAddr("10.9.0.7"), web)
		if code == "" && len(notes)+len(found) == 0 {
			return
		}
		if len(notes) != 1 || notes[0].Code != code || notes[0].Service.Addr != web.Addr || !strings.Contains(notes[0].Message+notes[0].Remedy, text) ||
			len(found) != 1 || found[0].Message != notes[0].Message {
			t.Errorf("%s: status: %+v, why: %+v", name, notes, found)
		}
	}
	check("droute", droute, published(""), fault.ServiceDNAT, "--network host")
	check("tunnel", service("10.9.0.100:80", "10.9.0.21:80", "tunnel"), redirect, fault.ServiceDNAT, "matching 10.9.0.100:80")
	check("masq", service("10.9.0.100:80", "10.9.1.21:80", "masq"), redirect, fault.ServiceDNAT, "a DNAT rule")
	check("inside a range", service("10.9.0.100:70-90", "10.9.0.21:0", "droute"), redirect, fault.ServiceDNAT, "matching 10.9.0.100:80")
	check("some clients", droute, nft("ip saddr 10.9.0.0/24 redirect"), fault.ServiceDNAT, "a DNAT rule")
	check("another port", droute, dockerRules, "", "")
	check("only a member", droute, nft("ip saddr 10.9.0.12 redirect"), "", "")
	check("another interface", droute, nft("iifname eth1 redirect"), "", "")
	check("to the service itself", droute, nft("tcp dport 80 dnat ip to 10.9.0.100:80"), "", "")
	check("not tracked", droute, redirect+notrack, "", "")
	check("not tracked beside snat", besideSNAT, redirect, "", "")

	onHost := published("-d 10.9.0.11")
	check("the host's address", own, onHost, fault.VIPPortsClosed, "refuses the clients of tcp://10.9.0.100:80 as the real server 10.9.0.11:80")
	check("the host is no server", droute, onHost, "", "")
	check("masq to the host's address", service("10.9.0.100:80", "10.9.0.11:80", "masq"), onHost, "", "")
	program, err := net.Listen("tcp", ":80")
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	check("a program has the VIP's port", own, onHost, "", "")
}
