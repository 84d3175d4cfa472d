package firewall

import (
	"log/slog"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const links = `ip link set lo up
for l in eth0:0 eth1:1 docker0:2; do
	ip link add ${l%:*} type veth peer name peer${l#*:}; ip link set ${l%:*} up; ip link set peer${l#*:} up
	ip addr add 10.9.${l#*:}.11/24 dev ${l%:*}; ip addr add fd0${l#*:}::11/64 dev ${l%:*} nodad
done
`

// dockerRules has the form that Docker gives its rules, with one published port.
const dockerRules = `iptables-nft-restore <<END
*filter
:FORWARD DROP
:DOCKER -
:DOCKER-ISOLATION-STAGE-1 -
:DOCKER-ISOLATION-STAGE-2 -
:DOCKER-USER -
-A FORWARD -j DOCKER-USER
-A FORWARD -j DOCKER-ISOLATION-STAGE-1
-A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A FORWARD -o docker0 -j DOCKER
-A FORWARD -i docker0 ! -o docker0 -j ACCEPT
-A FORWARD -i docker0 -o docker0 -j ACCEPT
-A DOCKER -d 10.9.2.2 ! -i docker0 -o docker0 -p tcp --dport 80 -j ACCEPT
-A DOCKER-ISOLATION-STAGE-1 -i docker0 ! -o docker0 -j DOCKER-ISOLATION-STAGE-2
-A DOCKER-ISOLATION-STAGE-1 -j RETURN
-A DOCKER-ISOLATION-STAGE-2 -o docker0 -j DROP
-A DOCKER-ISOLATION-STAGE-2 -j RETURN
-A DOCKER-USER -j RETURN
COMMIT
*nat
:DOCKER -
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
-A POSTROUTING -s 10.9.2.0/24 ! -o docker0 -j MASQUERADE
-A DOCKER -i docker0 -j RETURN
-A DOCKER ! -i docker0 -p tcp --dport 8080 -j DNAT --to-destination 10.9.2.2:80
COMMIT
END`

// TestKernelRemedies: status finds what is certain, and the commands that it prints clear it.
func TestKernelRemedies(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	chain := func(hook, rules string) string {
		return "nft 'table inet filter { chain " + hook + " { type filter hook " + hook + " priority 0; " + rules + "; }; }'\n"
	}
	const stateful = "policy drop; ct state established,related accept; iif lo accept"
	const raw = "nft 'table ip raw { chain c { type filter hook prerouting priority raw; "
	for _, tt := range []struct {
		name, script, service string
		forward               ipvs.Forward
		want                  []Kind
		message               string
	}{
		{"closed port", chain("input", stateful), "tcp://10.9.0.100:80", ipvs.DRoute, []Kind{Opening}, "nftables drops new connections to tcp://10.9.0.100:80 (chain input of table inet filter)"},
		{"closed port, IPv6", chain("input", stateful), "udp://[fd00::100]:53", ipvs.DRoute, []Kind{Opening}, "new connections"},
		{"open on another interface", chain("input", stateful+"; iif eth1 accept"), "tcp://10.9.0.100:80", ipvs.DRoute, nil, ""},
		{"open for some clients", chain("input", stateful+"; ip saddr 192.0.2.0/24 accept"), "tcp://10.9.0.100:80", ipvs.DRoute, nil, ""},
		{"after IPVS", strings.Replace(chain("input", stateful), "priority 0", "priority 100", 1), "tcp://10.9.0.100:80", ipvs.DRoute, nil, ""},
		{"invalid", chain("input", "ct state invalid drop"), "tcp://10.9.0.100:80", ipvs.Tunnel, []Kind{Closing}, "stay ESTABLISHED (nft handle 2 in"},
		{"invalid, UDP", chain("input", "ct state invalid drop"), "udp://10.9.0.100:53", ipvs.DRoute, nil, ""},
		{"invalid, not tracked", chain("input", "ct state invalid drop") + raw + "ip daddr 10.9.0.100 notrack; }; }'", "tcp://10.9.0.100:80", ipvs.DRoute, nil, ""},
		{"only new, not tracked", chain("input", stateful+"; ct state new accept") + raw + "notrack; }; }'", "tcp://10.9.0.100:80", ipvs.DRoute, []Kind{Opening}, "new connections"},
		{"only SYN", "iptables-nft -A INPUT -p tcp ! --syn -m state --state NEW -j DROP", "tcp://10.9.0.100:80", ipvs.DRoute, []Kind{Later}, "iptables drops the packets"},
		{"forward", chain("forward", stateful), "tcp://10.9.0.100:80", ipvs.Masq, []Kind{Replies}, "the replies of 10.9.1.21:80"},
		{"forward, mark", chain("forward", "policy drop"), "fwmark://7", ipvs.Masq, []Kind{Replies}, "the replies of"},
		{"Docker", dockerRules, "tcp://10.9.0.100:80", ipvs.Masq, []Kind{Replies}, "Docker's forward policy drops"},
		{"a list", chain("input", stateful+"; tcp dport 80 accept"), "tcp://10.9.0.100:80,7000-7009", ipvs.DRoute, []Kind{Opening}, "new connections to tcp://10.9.0.100:80,7000-7009"},
		{"the end of a range", chain("input", stateful+"; tcp dport 80 accept"), "tcp://10.9.0.100:80,81", ipvs.DRoute, []Kind{Opening}, "tcp://10.9.0.100:80-81 on port 81/tcp"},
		{"a list, iptables", "iptables-nft -A FORWARD -p tcp --sport 7000:7009 -j DROP", "tcp+udp://10.9.0.100:7000-7009", ipvs.Masq, []Kind{Replies}, "the replies of"},
		{"snat, stateful", chain("forward", stateful), "tcp://10.9.0.100:80", ipvs.Masq, nil, ""},
		{"snat, Docker", dockerRules, "tcp://10.9.0.100:80", ipvs.Masq, []Kind{Replies}, "Docker's forward policy drops"},
		{"snat, not tracked", raw + "ip daddr 10.9.0.100 notrack; }; }'", "tcp://10.9.0.100:80", ipvs.Masq, []Kind{Opening}, "which snat needs"},
		{"beside snat, invalid", chain("input", "ct state invalid drop"), "tcp://10.9.0.100:80", ipvs.DRoute, nil, ""},
		{"beside snat, only new", chain("input", stateful+"; ct state new accept"), "tcp://10.9.0.100:80", ipvs.DRoute, []Kind{Opening}, "new connections"},
		{"Docker, droute", dockerRules, "tcp://10.9.0.100:80", ipvs.DRoute, nil, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testenv.Program(t, strings.Fields(tt.script)[0])
			testenv.Isolate(t)
			shell := func(script string) {
				t.Helper()
				if out, err := exec.Command("sh", "-ec", strings.ReplaceAll(script, "iptables -", "iptables-nft -")).CombinedOutput(); err != nil {
					t.Fatalf("%s: %v: %s", script, err, out)
				}
			}
			shell(links + tt.script)
			key, err := ipvs.ParseServiceKey(tt.service)
			if err != nil {
				t.Fatal(err)
			}
			server := netip.MustParseAddr(either(key.Family == ipvs.IPv6, "fd01::21", "10.9.1.21"))
			services := []ipvs.Service{{Key: key, Destinations: []ipvs.Destination{{Addr: netip.AddrPortFrom(server, key.Port), Forward: tt.forward}}}}
			services[0].SNAT.Auto = strings.HasPrefix(tt.name, "snat")
			if strings.HasPrefix(tt.name, "beside snat") {
				services = append(services, ipvs.Service{Key: ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(key.Addr, 81)), SNAT: ipvs.SNAT{Auto: true}})
			}
			table := ipvs.TableOf(services...)
			w := New(Config{Table: func() ipvs.Table { return table }, VIPs: func() []vip.Address { return nil }})
			defer w.reader.Close()
			look := func() (kinds []Kind, list []fault.Fault) {
				w.rested = time.Time{}
				s, err := w.look(survey{})
				if err != nil {
					t.Fatal(err)
				}
				for kind, f := range s.faults {
					if f.Code != "" {
						kinds, list = append(kinds, Kind(kind)), append(list, f)
					}
				}
				return kinds, list
			}
			kinds, list := look()
			if !slices.Equal(kinds, tt.want) || len(list) > 0 && !strings.Contains(list[0].Message, tt.message) {
				t.Fatalf("%v %+v, want %v %q", kinds, list, tt.want, tt.message)
			}
			for _, f := range list {
				_, command, ok := strings.Cut(f.Remedy, "run: ")
				if !ok { // the operator must find the rule
					command = "nft delete table ip raw"
				}
				shell(command)
			}
			if _, left := look(); len(left) > 0 {
				t.Errorf("after %+v: %+v", list, left)
			}
		})
	}
}

func TestKernelAskedPort(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Program(t, "nft")
	testenv.Isolate(t)
	const rules = "nft 'table inet filter { chain input { type filter hook input priority 0; tcp dport { 80, 7005 } drop; }; }'"
	if out, err := exec.Command("sh", "-ec", links+rules).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	list, err := ipvs.ParseServiceKey("tcp://10.9.0.100:80,7000-7009")
	if err != nil {
		t.Fatal(err)
	}
	table := ipvs.TableOf(ipvs.Service{Key: list})
	w := New(Config{Table: func() ipvs.Table { return table }, VIPs: func() []vip.Address { return nil }})
	defer w.Close()
	found := w.Examine(netip.MustParseAddr("10.9.0.7"), list, ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(list.Addr, 7005)))
	found = slices.DeleteFunc(found, func(f Finding) bool { return f.Cause != Drops })
	if len(found) != 2 || !strings.Contains(found[0].Message, "on port 7005/tcp") || !strings.Contains(found[0].Remedy, "dport 7000-7009 ") {
		t.Errorf("%+v, want the asked port with a remedy for its range, and then port 80", found)
	}
	if faults, _ := w.Look(); len(faults) != 1 || faults[0].Ports.String() != "tcp://10.9.0.100:80" {
		t.Errorf("%+v, want a fault for port 80 alone", faults)
	}
}

// TestOneLookIsNoFault: a firewall that reloads drops everything for a moment.
func TestOneLookIsNoFault(t *testing.T) {
	w := New(Config{Logger: slog.New(slog.DiscardHandler)})
	var last faults
	for i, step := range []struct{ found, shown bool }{{true, false}, {false, false}, {true, false}, {true, true}, {false, false}} {
		now := faults{Opening: {Code: either(step.found, fault.Firewall, "")}}
		w.publish(last, now)
		if last = now; (w.Notices()[1]() != nil) != step.shown {
			t.Errorf("look %d: want %+v", i, step)
		}
	}
}
