package e2e_test

import (
	"os"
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
