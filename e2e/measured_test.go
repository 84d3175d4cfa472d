package e2e_test

import (
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// lostReplies is a fault that no diagnosis knows, because none reads that hook.
const lostReplies = "table inet odd { chain out { type filter hook postrouting priority 0; oif != lo tcp sport { 80, 81 } drop; }; }"

var echoedPorts = []netip.AddrPort{
	netip.AddrPortFrom(netip.MustParseAddr(pairVIP), 80), netip.AddrPortFrom(netip.MustParseAddr(pairVIP6), 80),
}

// awaitPorts waits until the owners have measured that state on all of these ports.
func (n *node) awaitPorts(state string, ports ...netip.AddrPort) {
	n.lab.t.Helper()
	n.lab.await("ports that are "+state, func() error {
		status, err := n.status()
		var measured []api.Port
		for _, member := range status.Nodes {
			if member.Measurement != nil {
				measured = append(measured, member.Measurement.Ports...)
			}
		}

		differs := func(at netip.AddrPort) bool {
			return !slices.ContainsFunc(measured, func(p api.Port) bool {
				return p.Address == at && p.State == state && p.Sampled >= netlab.CrowdSize
			})
		}
		return unless(!slices.ContainsFunc(ports, differs), "%+v, %v", measured, err)
	})
}

// TestClientsDecide breaks both directors of a pair, whose program nobody tracks.
func TestClientsDecide(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	const failure = "sampled connections in a row"
	p := newLab(t, aPair, echoedVIPs, slowly)
	onBoth := func(rules string) {
		for _, n := range p.nodes {
			p.runIn(n.ns, "nft", rules)
		}
	}
	connect := func() *newcomers { return p.newcomersWithin(time.Second, p.far, 250*time.Millisecond, echoedPorts...) }
	a, b := p.startWatched()
	p.net().Crowd(p.far, "eth0", "10.8.0.60/24")
	p.net().Crowd(p.far, "eth0", "2001:db8:8::60/64")

	clients := connect()
	b.awaitPorts(api.ClientsServed, echoedPorts...)
	b.awaitCheck()
	onBoth(lostReplies)
	broken := time.Now()
	b.awaitPorts(api.ClientsNotServed, echoedPorts...)
	b.awaitAnswer(1, "NOBODY SERVES", "status", "--check")
	if out, _ := b.ha("why", "10.8.0.60", echoedPorts[0].String()); !strings.Contains(out, failure) {
		t.Errorf("why does not start from the verdict:\n%s", out)
	}
	if owner := p.owner(); owner != a {
		t.Errorf("the verdict has moved the VIPs from %s", a.name)
	}

	// Without clients, only an inherited verdict can fail the check.
	clients.close()
	time.Sleep(6 * time.Second) // for the last samples, and their copies
	a.mustHA("transfer", b.name)
	a.awaitAnswer(1, "on "+b.name+", tcp://", "status", "--check")
	for _, n := range []*node{a, b} {
		n.kill(syscall.SIGTERM)
	}
	p.startAll()
	a.awaitAnswer(1, failure, "status", "--check")

	onBoth("delete table inet odd")
	clients = connect()
	a.awaitCheck()
	a.awaitOutageAround(broken.Add(3 * time.Second))
	b.says(0, "new connections to tcp://"+echoedPorts[0].String()+" fail", "outages", echoedPorts[0].String())
	t.Log(b.mustHA("outages"))

	// A firewall that closes a port with a past needs no client to be found.
	clients.close()
	onBoth("table inet wall { chain in { type filter hook input priority 0; tcp dport 80 drop; }; }")
	a.awaitAnswer(1, "which has had clients", "status", "--check")
	for _, port := range echoedPorts {
		b.says(0, "have forgotten", "forget", port.String())
	}
	a.awaitCheck()
}

// TestClientsOfEachServiceAreMeasured has each forwarding method in both families, source NAT, a port list and a mark.
func TestClientsOfEachServiceAreMeasured(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Full)
	t.Parallel()
	const table = `
  - {service: "tcp://10.9.0.101:81", snat: auto, destinations: [{address: 10.9.0.21, forward: masq}]}
  - {service: "tcp://10.9.0.100:81,90-99", destinations: [10.9.0.21]}
  - {service: "fwmark://7", destinations: [10.9.0.21]}
`
	ports := append(slices.Clone(heldServices), netip.MustParseAddrPort("10.9.0.101:81"),
		netip.MustParseAddrPort("10.9.0.100:81"), netip.MustParseAddrPort("10.9.0.102:81"))
	c := newLab(t, threeNodes, owning(heldTable+table[1:]), heldServers, urgent, slowly)
	c.serveOn(c.prefix+"r21", "81")
	for _, n := range c.nodes {
		c.runIn(n.ns, "nft", "table ip marks { chain in { type filter hook prerouting priority 0; ip daddr 10.9.0.102 tcp dport 81 meta mark set 7; }; }")
	}
	onServers := func(rules string) {
		for _, name := range []string{"r21", "r22", "n21", "n22"} {
			c.runIn(c.prefix+name, "nft", rules)
		}
	}
	c.start()
	n := c.nodes[0]

	c.net().Crowd(c.client, "eth0", "10.9.0.51/24")
	c.net().Crowd(c.client, "eth0", "fd09::51/64")
	c.newcomersWithin(time.Second, c.client, 100*time.Millisecond, ports...)
	n.awaitPorts(api.ClientsServed, ports...)
	onServers(lostReplies)
	n.awaitPorts(api.ClientsNotServed, ports...)
	onServers("delete table inet odd")
	n.awaitPorts(api.ClientsServed, ports...)
	n.awaitCheck()
}
