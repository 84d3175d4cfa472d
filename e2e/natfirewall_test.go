package e2e_test

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// openedFirewalls follows docs/reference/firewall.md: firewalld opens the services' ports, and Docker's forward chain
// accepts the servers. The first rule is for the cluster's own traffic.
const openedFirewalls = `
add rule inet firewalld filter_IN_dmz_allow ip saddr 10.9.0.11-10.9.0.13 accept
add rule inet firewalld filter_IN_dmz_allow meta l4proto { tcp, udp } th dport { 80, 82, 7000-7009 } ct state { new, untracked } accept
table ip filter { chain FORWARD { type filter hook forward priority filter; policy drop
	ip saddr { 10.9.0.21, 10.9.0.22 } meta l4proto { tcp, udp } th sport { 80, 82, 7000-7009 } accept; }; }
table ip nat { chain POSTROUTING { type nat hook postrouting priority srcnat
	ip saddr 172.17.0.0/16 oifname != "docker0" masquerade; }; }`

// TestNATBesideFirewalls moves flows between directors that have the recorded rules of firewalld, and rules like Docker's.
func TestNATBesideFirewalls(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	s := newLab(t, threeNodes, sourceNAT, slowly)
	for _, n := range s.nodes {
		s.runIn(n.ns, "nft", "-f", "../internal/agent/sensors/firewall/testdata/firewalld-1.nft")
		s.runIn(n.ns, "nft", openedFirewalls)
	}
	first := s.startWith(natTable)
	held := s.openFlows(natHeld)
	s.transfer(api.DefaultGroup, s.others(first)[0], held)
	s.transfer(api.DefaultGroup, first, held)
	first.awaitCheck()
	s.cutPower(first, held)
}
