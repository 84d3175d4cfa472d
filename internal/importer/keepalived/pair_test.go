package keepalived_test

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

// pairInstance returns a vrrp_instance with one VIP. In more, a semicolon ends a line.
func pairInstance(name, interfaceName, vip, more string) string {
	text := fmt.Sprintf("vrrp_instance %s {;interface %s;virtual_router_id 7;virtual_ipaddress {;%s;};%s;};", name, interfaceName, vip, more)
	return strings.ReplaceAll(text, ";", "\n")
}

// importFirst imports a file on lb1, whose interface has the VIP before its own addresses.
func importFirst(file, peer, id string) (*keepalived.Import, error) {
	var own []netip.Addr
	for _, a := range []string{"10.9.0.100", "10.9.0.11", "10.9.0.5"} {
		own = append(own, netip.MustParseAddr(a))
	}
	return keepalived.Read([]byte(file), "keepalived.conf", keepalived.Options{
		ID:   id,
		Host: &keepalived.Host{Name: "lb1.example.org", Addresses: own},
		Pair: &keepalived.Pair{Peer: netip.MustParseAddr(peer), Own: own},
	})
}

// importSecond imports a file on lb2.
func importSecond(file string, first keepalived.Shared) (*keepalived.Import, error) {
	own := []netip.Addr{netip.MustParseAddr("10.9.0.12")}
	return keepalived.Read([]byte(file), "keepalived.conf", keepalived.Options{
		Host: &keepalived.Host{Name: "lb2", Addresses: own},
		Pair: &keepalived.Pair{Peer: netip.MustParseAddr("10.9.0.11"), Own: own, First: &first},
	})
}

// pairConfig returns d as the agent reads it.
func pairConfig(t *testing.T, d *keepalived.Director) configs.Config {
	t.Helper()
	text := fmt.Sprintf("node: n\ncluster: {name: %s, address: %s, join: [10.9.0.12], pair: true}\n%s%s", d.Cluster, d.Address, d.Keys, d.Hooks)
	cfg, err := configs.Parse([]byte(text), "config.yaml")
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return cfg
}

func TestPairFindsItsOwnAddress(t *testing.T) {
	for _, tt := range []struct{ lines, peer, id, want string }{
		{"", "10.9.0.12", "", "address 10.9.0.11"},
		{"unicast_peer {;10.9.0.12;}", "10.9.0.12", "", "address 10.9.0.11"},
		{"unicast_peer {;10.9.0.11;10.9.0.12;}", "10.9.0.12", "", "address 10.9.0.11"},
		{"unicast_src_ip 10.9.0.5;unicast_peer {;10.9.0.12;}", "10.9.0.12", "", "address 10.9.0.5"},
		{"@lb1 mcast_src_ip 10.9.0.5;@lb2 mcast_src_ip 10.9.0.12", "10.9.0.12", "", "address 10.9.0.5"},
		{"@a mcast_src_ip 10.9.0.12;@b mcast_src_ip 10.9.0.5", "10.9.0.12", "b", "address 10.9.0.5"},
		{"mcast_src_ip 10.9.0.12", "10.9.0.12", "", "address 10.9.0.11"},
		{"unicast_src_ip 192.0.2.1", "10.9.0.12", "", "address 10.9.0.11"},

		{"", "10.9.0.100", "", "10.9.0.100 is a VIP"},
		{"", "2001:db8::12", "", "no address from which it reaches 2001:db8::12"},
		{"unicast_peer {;10.9.0.12;}", "10.9.0.21", "", "use --peer 10.9.0.12"},
		{"unicast_peer {;10.9.0.11;}", "10.9.0.12", "", "the file is the other host's"},
		{"unicast_src_ip 10.9.0.12;unicast_peer {;10.9.0.11;}", "10.9.0.12", "", "that of the host 10.9.0.12"},
		{"unicast_peer {;10.9.0.12;10.9.0.13;}", "10.9.0.12", "", "10.9.0.12 and 10.9.0.13, but a pair has one"},
		{"@a priority 1;@b priority 2", "10.9.0.12", "", "say with --config-id"},
		{"@lb1 priority 1;@lb2 priority 2;@lb3 priority 3", "10.9.0.12", "", "but a pair is two"},
	} {
		im, err := importFirst(pairInstance("a", "eth0", "10.9.0.100", tt.lines), tt.peer, tt.id)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint("address ", im.Director.Address)
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%q with the peer %s: got %q, want %q", tt.lines, tt.peer, got, tt.want)
		}
	}
}

// TestPairLeavesNothingToFillIn imports each file of the other tests that can be a pair's.
func TestPairLeavesNothingToFillIn(t *testing.T) {
	pairs := 0
	for _, name := range inputs(t) {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		im, err := importFirst(string(data), "10.9.0.12", "")
		if err != nil {
			continue
		}
		pairs++
		pairConfig(t, im.Director)
		text := strings.ToLower(render(t, im) + im.Director.Keys)
		for _, word := range []string{"address-of-", "placeholder", "and a witness", "secret_file", "--config prints"} {
			if strings.Contains(text, word) {
				t.Errorf("%s: the result has %q:\n%s", name, word, text)
			}
		}
	}
	if pairs < 15 {
		t.Errorf("only %d files are those of a pair", pairs)
	}
}

func TestPairSyncsByMulticastOnlyIfKeepalivedDoes(t *testing.T) {
	file := pairInstance("a", "eth0", "10.9.0.100", "") + "virtual_server 10.9.0.100 80 {\nprotocol TCP\nreal_server 10.9.0.21 80 {\n}\n}\n"
	for globals, want := range map[string]string{"": "", "global_defs {\nlvs_sync_daemon eth1 a\n}\n": "eth1"} {
		im, err := importFirst(globals+file, "10.9.0.12", "")
		if err != nil {
			t.Fatal(err)
		}
		if got := pairConfig(t, im.Director).Sync.Interface; got != want {
			t.Errorf("sync.interface is %q, want %q", got, want)
		}
	}
}

func TestSecondHostFitsTheFirstOnesTable(t *testing.T) {
	first, err := importFirst(pairInstance("out", "eth0", "10.9.0.100", "")+pairInstance("in", "eth1", "10.9.1.100", ""), "10.9.0.12", "")
	if err != nil {
		t.Fatal(err)
	}
	for _, names := range [][2]string{{"eth0", "eth1"}, {"eth1", "eth0"}, {"ens3", "ens4"}} {
		outer, inner := pairInstance("out", names[0], "10.9.0.100", ""), pairInstance("in", names[1], "10.9.1.100", "")
		for _, file := range []string{outer + inner, inner + outer} {
			second, err := importSecond(file, first.Director.Shared)
			if err != nil {
				t.Fatal(err)
			}
			vip := pairConfig(t, second.Director).VIP
			var got []string
			for _, v := range first.Document.VIPs.List {
				if v.Network == "" {
					got = append(got, vip.Interface)
				} else {
					got = append(got, vip.Networks[v.Network])
				}
			}
			if !slices.Equal(got, names[:]) {
				t.Errorf("the VIPs go to %q, want %q\n%s", got, names, file)
			}
		}
	}
}

func TestSecondHostRefusesAFileForAnotherTable(t *testing.T) {
	a, b := pairInstance("a", "eth0", "10.9.0.100", "state MASTER"), pairInstance("b", "eth0", "10.9.0.101", "")
	first, err := importFirst(a+b, "10.9.0.12", "")
	if err != nil {
		t.Fatal(err)
	}
	mirrored := pairInstance("b", "ens3", "10.9.0.101", "state MASTER") + pairInstance("a", "ens3", "10.9.0.100", "priority 90")
	if _, err := importSecond(mirrored, first.Director.Shared); err != nil {
		t.Errorf("the opposite roles: %v", err)
	}

	for what, file := range map[string]string{
		"a missing VIP":      a,
		"another VIP":        strings.Replace(mirrored, ".101", ".102", 1),
		"another group name": strings.Replace(mirrored, "vrrp_instance b", "vrrp_instance c", 1),
		"no groups":          strings.Replace(a, "MASTER", "BACKUP", 1) + b,
		"a further service":  mirrored + "virtual_server 10.9.0.100 443 {\nprotocol TCP\nreal_server 10.9.0.21 443 {\n}\n}\n",
		"another network":    strings.Replace(mirrored, "ens3", "ens4", 1),
	} {
		if _, err := importSecond(file, first.Director.Shared); err == nil || !strings.Contains(err.Error(), "other VIPs, groups") {
			t.Errorf("%s: %v", what, err)
		}
		if _, err := importSecond(file, keepalived.Shared{}); err != nil {
			t.Errorf("%s, without a checksum: %v", what, err)
		}
	}
}
