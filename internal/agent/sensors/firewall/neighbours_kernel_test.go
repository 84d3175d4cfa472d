package firewall

import (
	"encoding/binary"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

var web = ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))

// beside returns the Watcher of a masq service in a new namespace, and a function that runs a script there and looks.
func beside(t *testing.T) (*Watcher, func(script string) []fault.Fault) {
	testenv.Need(t, testenv.Netns)
	testenv.Program(t, "nft")
	testenv.Isolate(t)
	table := ipvs.TableOf(ipvs.Service{Key: web, Destinations: []ipvs.Destination{{Addr: netip.MustParseAddrPort("10.9.1.21:80"), Forward: ipvs.Masq}}})
	w := New(Config{
		Table: func() ipvs.Table { return table },
		VIPs: func() []vip.Address {
			return []vip.Address{{Prefix: netip.PrefixFrom(web.Addr, 32), Interface: "eth0"}}
		},
	})
	t.Cleanup(w.Close)
	return w, func(script string) []fault.Fault {
		t.Helper()
		if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		w.rested = time.Time{}
		faults, err := w.Look()
		if err != nil {
			t.Fatal(err)
		}
		return faults
	}
}

func TestKernelFirewalldZones(t *testing.T) {
	for _, version := range []string{"1", "2"} {
		t.Run(version, func(t *testing.T) {
			w, look := beside(t)
			faults := look(links + "nft -f testdata/firewalld-" + version + ".nft")
			if len(faults) == 0 || !strings.Contains(faults[0].Remedy, "--zone dmz --add-rich-rule 'rule family=ipv4 destination address=10.9.0.100 port port=80 protocol=tcp accept'") {
				t.Errorf("%+v", faults)
			}
			look("ip route add 192.0.2.0/24 dev eth0")
			for client, zone := range map[string]string{"10.9.0.12": "dmz", "10.9.1.12": "public", "192.0.2.1": "internal"} {
				found := w.ExamineProgram(netip.MustParseAddr(client), ipvs.ServiceAt(ipvs.UDP, netip.MustParseAddrPort("10.9.0.11:7400")))
				if len(found) == 0 || !strings.Contains(found[0].Remedy, "--zone "+zone+" --add-rich-rule 'rule family=ipv4 destination address=10.9.0.11 port port=7400 protocol=udp accept'") {
					t.Errorf("from %s: %+v", client, found)
				}
			}
		})
	}
}

// An interface must not join a zone that would then forward everything to it.
func TestKernelFirewalldWithoutZones(t *testing.T) {
	_, look := beside(t)
	look(links + "sed s/eth0/eth9/g testdata/firewalld-2.nft | grep -v 192.0.2.0 | nft -f -")
	for _, c := range [][2]string{
		{"true", "--remove-forward; firewall-cmd --permanent --add-interface eth0;"},
		{"nft add rule inet firewalld filter_FWD_public_allow oifname eth8 accept", "first choose a zone for eth0"},
	} {
		if faults := look(c[0]); len(faults) != 2 || !strings.Contains(faults[1].Remedy, c[1]) {
			t.Errorf("%+v, want %q", faults, c[1])
		}
	}
}

// addCounter does what "nfacct add" does.
func addCounter(t *testing.T, name string) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const nfacctName = 1
	attributes, _ := netlink.MarshalAttributes([]netlink.Attribute{{Type: nfacctName, Data: []byte(name + "\x00")}})
	if _, err := conn.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_ACCT << 8, Flags: netlink.Request | netlink.Create | netlink.Acknowledge},
		Data:   append(binary.BigEndian.AppendUint32(nil, 0), attributes...),
	}); err != nil {
		testenv.Skip(t, "needs nfnetlink_acct: "+err.Error())
	}
}

func TestKernelKubeProxyInIPTablesMode(t *testing.T) {
	testenv.Program(t, "iptables-nft")
	_, look := beside(t)
	addCounter(t, "invalid")
	const first = "iptables-nft -I FORWARD -j KUBE-FORWARD"
	faults := look(links + "iptables-nft -N KUBE-FORWARD; iptables-nft -A KUBE-FORWARD -m conntrack --ctstate INVALID -m nfacct --nfacct-name invalid -j DROP; " + first)
	if len(faults) != 1 || !strings.HasPrefix(faults[0].Message, "kube-proxy drops the replies of 10.9.1.21:80") {
		t.Fatalf("%+v", faults)
	}
	_, command, _ := strings.Cut(faults[0].Remedy, "run: iptables")
	if left := look("iptables-nft" + command + "; " + first); len(left) > 0 { // as after a boot
		t.Errorf("after %s: %+v", command, left)
	}
}

func TestKernelRemediesWithoutIPTables(t *testing.T) {
	_, look := beside(t)
	look(links)
	programs := t.TempDir()
	for _, name := range []string{"sh", "nft"} {
		if err := os.Symlink(testenv.Program(t, name), filepath.Join(programs, name)); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", programs)
	for _, table := range []string{
		"kube-proxy { chain filter-forward { type filter hook forward priority 0; ct state invalid drop; }; }",
		"filter { chain INPUT { type filter hook input priority 0; tcp flags syn drop; }; }",
	} {
		faults := look("nft flush ruleset; nft 'table ip " + table + "'")
		if len(faults) != 1 {
			t.Fatalf("%s: %+v", table, faults)
		}
		if left := look(commandOf(faults[0])); len(left) > 0 {
			t.Errorf("after %s: %+v", faults[0].Remedy, left)
		}
	}
}

func TestKernelRulesThatTakeNotes(t *testing.T) {
	testenv.Program(t, "iptables-nft")
	_, look := beside(t)
	look(links)
	const set = "nft 'table ip t { set s { typeof ip saddr; flags dynamic; size 99; }; chain c { type filter hook input priority 0; add @s { ip saddr "
	for script, want := range map[string]int{
		"iptables-nft -A INPUT -m recent --set -j DROP": 1,
		set + "counter } drop; }; }'":                   1,
		set + "limit rate over 9/second } drop; }; }'":  0,
	} {
		if faults := look("nft flush ruleset; " + script); len(faults) != want {
			t.Errorf("%s: %+v", script, faults)
		}
	}
}

func TestKernelDeletedServices(t *testing.T) {
	w, look := beside(t)
	var restored reconcile.Restored
	w.cfg.Restored = func() reconcile.Restored { return restored }
	notice := w.Notices()[0]
	if look("true"); notice() != nil || w.Clears() != nil {
		t.Errorf("at first: %+v, %+v", notice(), w.Clears())
	}
	restored = reconcile.Restored{Service: web, Last: time.Now()}
	if f := notice(); f == nil || f.Code.Rule().Severity != fault.Note || !strings.Contains(f.Message, web.String()) || strings.Contains(f.Message, "kube-proxy") {
		t.Errorf("without kube-proxy: %+v", f)
	}
	if look("nft add table ip kube-proxy"); !strings.Contains(notice().Message, "kube-proxy is in nftables mode") {
		t.Errorf("with kube-proxy: %+v", notice())
	}
	if restored.Last = time.Now().Add(-2 * deletedWindow); notice() != nil {
		t.Errorf("much later: %+v", notice())
	}
}
