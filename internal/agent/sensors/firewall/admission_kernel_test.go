package firewall

import (
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// admitter moves the test to a network namespace. Its function runs a script, and then says what Admission finds for the
// hosts 51, 52 and 53: "closed", or those that are named.
func admitter(t *testing.T, network string) (after func(script string) string) {
	testenv.Isolate(t)
	w := New(Config{Table: func() ipvs.Table { return ipvs.Table{} }, VIPs: func() []vip.Address { return nil }})
	t.Cleanup(w.Close)
	at := func(host string) netip.Addr { return netip.MustParseAddr(network + host) }
	setup := links
	return func(script string) string {
		t.Helper()
		cmd := exec.Command("sh", "-e")
		cmd.Stdin = strings.NewReader(setup + script)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%.300s: %v: %.300s", script, err, out)
		}
		setup = ""

		got := w.Admission(netip.AddrPortFrom(at("100"), 80), []netip.Addr{at("51"), at("52"), at("53")})
		return either(got.Closed, "closed", "") + strings.Trim(strings.ReplaceAll(fmt.Sprint(got.Named), network, ""), "[]")
	}
}

func inputRules(sets, rules string) string {
	return "nft -f - <<END\ntable inet t {\n" + sets + "\nchain shut { drop; }\n" +
		"chain c { type filter hook input priority 0; " + rules + "; }; }\nEND\n"
}

func TestKernelAdmission(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Program(t, "nft")
	testenv.Program(t, "iptables-nft")
	const all = "51 52 53"
	nft := func(rules string) string { return inputRules("", rules) }
	ipt := func(rules ...string) string { return "iptables-nft " + strings.Join(rules, "; iptables-nft ") }
	set := func(body, rules string) string { return inputRules("set s { "+body+"; }", rules) }
	var geo strings.Builder
	for i := range 6000 {
		fmt.Fprintf(&geo, "11.%d.%d.0/25, ", i/256, i%256)
	}

	for name, tt := range map[string]struct{ script, want string }{
		"no rules":              {"", ""},
		"policy":                {nft("policy drop; iif lo accept; ip saddr 10.9.0.12 tcp dport 7000 accept"), "closed"},
		"port, beside a ban":    {nft("ip saddr 10.9.0.51 drop; tcp dport 80 reject"), "closed"},
		"one interface":         {nft("iifname eth0 tcp dport 80 drop"), ""},
		"address and prefix":    {nft("ip saddr 10.9.0.51 drop; ip saddr 10.9.0.53/32 jump shut; ip saddr 10.8.0.0/16 drop"), "51 53"},
		"ban for another port":  {nft("ip saddr 10.9.0.51 tcp dport 22 drop"), ""},
		"allow-list":            {nft("policy drop; ip saddr { 10.9.0.52, 10.8.0.0/16 } tcp dport 80 accept"), "51 53"},
		"inverted allow-list":   {set("type ipv4_addr; flags timeout; elements = { 10.9.0.52 }", "ip saddr != @s drop"), "51 53"},
		"chance":                {nft("ip saddr 10.9.0.12 accept; ip saddr 10.9.0.51 drop; numgen random mod 2 0 jump shut"), "51"},
		"length and state":      {nft("meta length > 50 drop; ct state invalid drop; ct count over 5 drop"), ""},
		"limit for all":         {nft("policy drop; limit rate 5/second accept"), ""},
		"meter":                 {set("type ipv4_addr; flags dynamic", "add @s { ip saddr limit rate over 5/second } drop"), all},
		"meter that admits":     {set("type ipv4_addr; flags dynamic", "policy drop; add @s { ip saddr ct count 5 } accept"), all},
		"meter of another port": {set("type ipv4_addr; flags dynamic", "tcp dport 22 add @s { ip saddr ct count over 5 } drop"), ""},
		"mark":                  {nft("ip saddr 10.9.0.52 meta mark set 1; meta mark 1 drop"), "52"},
		"geo block":             {set("type ipv4_addr; flags interval; elements = { "+geo.String()+"10.9.0.48/30 }", "ip saddr @s drop"), "51"},
		"ranges with ports": {set("type ipv4_addr . inet_service; flags interval; elements = { 10.9.0.52/30 . 80, 10.9.0.51 . 22 }",
			"ip saddr . tcp dport @s drop"), "52 53"},
		"ingress": {"nft 'table netdev t { chain c { type filter hook ingress device eth0 priority 0; ip saddr 10.9.0.52 drop; }; }'", "52"},
		"after DNAT": {
			ipt("-t nat -A PREROUTING -p tcp --dport 80 -j DNAT --to 10.9.2.2:81", "-A FORWARD -s 10.9.0.53 -p tcp --dport 81 -j DROP"),
			"53",
		},
		"fail2ban with iptables": {ipt("-N f2b", "-A INPUT -p tcp --dport 80 -j f2b", "-A f2b -s 10.9.0.52 -j REJECT", "-A f2b -j RETURN"), "52"},
		"recent":                 {ipt("-A INPUT -m recent --rcheck -j DROP"), all},
		"routes":                 {"ip route add blackhole 10.9.0.51; ip route add unreachable 10.9.0.52; ip route add prohibit 10.9.0.53", all},
		"route for a network":    {"ip route add blackhole 10.9.0.48/29; ip route add blackhole 10.9.0.52", "52"},
		"no route":               {"ip route del 10.9.0.0/24", ""},
	} {
		t.Run(name, func(t *testing.T) {
			if got := admitter(t, "10.9.0.")(tt.script); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

// TestKernelAdmissionFollowsBans also covers IPv6.
func TestKernelAdmissionFollowsBans(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Program(t, "nft")
	after := admitter(t, "fd00::")
	for _, step := range [][2]string{
		{inputRules("set s { type ipv6_addr; flags timeout; }", "fib saddr . iif oif missing drop; ip6 saddr @s reject"), ""},
		{"nft add element inet t s '{ fd00::51 timeout 1h, fd00::52 }'", "51 52"},
		{"nft delete element inet t s '{ fd00::51 }'; ip route add unreachable fd00::53", "52 53"},
	} {
		if got := after(step[0]); got != step[1] {
			t.Errorf("after %s: got %q, want %q", step[0], got, step[1])
		}
	}
}
