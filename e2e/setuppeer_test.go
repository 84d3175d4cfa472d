package e2e_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestSetupPeerChoosesThePeersNetwork(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, named("d1", "d2"))
	n, peer := l.nodes[0], l.nodes[1]
	l.runIn(n.ns, "sh", "-ec", `ip link add uplink up type veth peer name far; ip link set far up
		ip addr add 198.51.100.5/24 dev uplink; ip route replace default via 198.51.100.1`)

	file := n.dir + ".etc/config.yaml"
	l.runIn(n.ns, os.Getenv("IPVS_HA_BIN"), "setup", "--peer", peer.address, "--node", n.name, "--config", file)
	cfg, err := configs.Load(file)
	must(t, err)
	if cfg.Cluster.Address.String() != n.address || cfg.VIP.Interface != "eth0" {
		t.Errorf("the node is at %s, with VIPs on %s; want %s and eth0", cfg.Cluster.Address, cfg.VIP.Interface, n.address)
	}
}

// TestOwnAddressBesideAnotherProgramsVIP has a VIP on an interface of its own, whose route to the peer wins.
func TestOwnAddressBesideAnotherProgramsVIP(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, named("d1", "d2"))
	n, peer := l.nodes[0], l.nodes[1]
	conf := filepath.Join(t.TempDir(), "keepalived.conf")
	must(t, os.WriteFile(conf, []byte("vrrp_instance a {\ninterface eth0\nuse_vmac\nvirtual_router_id 51\nvirtual_ipaddress {\n10.9.0.100/24\n}\n}\n"), 0o600))
	l.runIn(n.ns, "sh", "-ec", "ip route del 10.9.0.0/24; ip route add 10.9.0.0/24 dev eth0 metric 100")

	for _, tt := range []struct{ link, command string }{
		{"link eth0 type macvlan", "import keepalived " + conf + " --config-file"},
		{"link eth0 type macvlan", "setup --config"},
		{"type bridge", "import keepalived " + conf + " --config-file"},
	} {
		file := filepath.Join(t.TempDir(), "config.yaml")
		l.runIn(n.ns, "sh", "-ec", "ip link add vrrp.51 up "+tt.link+"; ip addr add 10.9.0.100/24 dev vrrp.51; "+
			os.Getenv("IPVS_HA_BIN")+" "+tt.command+" "+file+" --node d1 --peer "+peer.address+"; ip link del vrrp.51")
		cfg, err := configs.Load(file)
		must(t, err)
		if cfg.Cluster.Address.String() != n.address || cfg.VIP.Interface != "eth0" {
			t.Errorf("%v: the node is at %s, with VIPs on %s; want %s and eth0", tt, cfg.Cluster.Address, cfg.VIP.Interface, n.address)
		}
	}
}
