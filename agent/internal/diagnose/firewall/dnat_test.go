package firewall

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/testenv"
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
