package e2e_test

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// closedPorts returns the faults of status about the ports that a standby closes.
func (n *node) closedPorts() ([]api.Fault, error) {
	status, err := n.status()
	return slices.DeleteFunc(status.Faults, func(f api.Fault) bool { return f.Code != "standby-port-closed" }), err
}

// openPorts waits until status names that many closed ports of n, and follows their remedies.
func (n *node) openPorts(count int) {
	n.lab.t.Helper()
	var closed []api.Fault
	n.lab.await("the closed ports of "+n.name, func() (err error) {
		closed, err = n.closedPorts()
		other := func(f api.Fault) bool { return f.Severity != api.Attention || !slices.Equal(f.Nodes, []string{n.name}) }
		return unless(len(closed) == count && !slices.ContainsFunc(closed, other), "%+v, %v", closed, err)
	})

	for _, f := range closed {
		n.lab.t.Log(f)
		_, command, _ := strings.Cut(f.Remedy, "run: ")
		n.lab.runIn(n.ns, "sh", "-ec", command)
	}
}

// TestStandbyClosesAPort closes a program's port on the standby alone. Only the check minds.
func TestStandbyClosesAPort(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	p := newLab(t, aPair, echoedVIPs, slowly, eachNode(func(n *node) { n.cluster += ", failback: 1s" }))
	closeOn := func(n *node) {
		p.runIn(n.ns, "nft", "table inet wall { chain input { type filter hook input priority 0; tcp dport 80 drop; }; }")
	}
	a, b := p.startWatched()

	clients := p.newcomersWithin(time.Second, p.far, 250*time.Millisecond, echoedPorts...)
	a.awaitPorts(api.ClientsServed, echoedPorts...)
	clients.close()
	a.awaitCheck()
	closeOn(b)
	for _, n := range p.nodes {
		n.awaitAnswer(1, "(nft handle 2 in chain input of table inet wall); port 80 is open on "+a.name, "status", "--check")
	}
	b.openPorts(len(echoedPorts))
	a.awaitCheck()

	p.runIn(b.ns, "nft", "delete table inet wall")
	closeOn(b)
	a.awaitAnswer(1, "port 80 is open on "+a.name, "status", "--check")
	a.mustHA("turn", "--wait", "1m", "--config", a.dir+".yaml", "--", "true")
	p.awaitServing(b)

	a.mustHA("prefer", a.name, "60")
	p.awaitServing(a)
	a.awaitAnswer(1, "port 80 is open on "+a.name, "status", "--check")
	a.mustHA("prefer", b.name, "70")
	p.awaitServing(b)

	// The reader of a FIFO may open the port at a takeover.
	p.runIn(b.ns, "nft", "delete table inet wall")
	closeOn(a)
	b.awaitAnswer(1, "port 80 is open on "+b.name, "status", "--check")
	a.config += "hooks: {fifos: [{path: " + a.dir + ".fifo, instances: [{name: VI_1}]}]}\n"
	a.configure()
	a.mustHA("reload")
	b.awaitAnswer(0, "the reader of a FIFO opens it", "status", "-o", "wide")
	b.awaitCheck()
}

// TestStandbyClosesPortsOfServices has a UDP port list and a TCP service, in two groups with different owners. The
// standbys admit each other, which is not enough.
func TestStandbyClosesPortsOfServices(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Full)
	t.Parallel()
	p := newLab(t, aPair, withVIPs, urgent, slowly)
	p.realServer("r1", "10.9.0.21", "10.9.0.100", "10.9.0.103")
	p.startAll()
	p.applyOn(nil, `
groups: {b: {vips: [10.9.0.103]}}
services:
  - {service: "udp://10.9.0.100:50-59", destinations: [10.9.0.21]}
  - {service: "udp://10.9.0.100:60", destinations: [10.9.0.21]}
  - {service: "tcp://10.9.0.103:80", destinations: [10.9.0.21]}
`)
	d1, d2 := p.nodes[0], p.nodes[1]
	d1.awaitAnswer(0, "", "transfer", "d1")
	d1.awaitAnswer(0, "", "transfer", "d2", "--group", "b")
	web := netip.MustParseAddrPort("10.9.0.103:80")
	clients := p.newcomersWithin(time.Second, p.near, 250*time.Millisecond, web)
	d1.awaitPorts(api.ClientsServed, web)
	clients.close()
	flow := netlab.Open(p.net(), p.near, func() (net.Conn, error) { return net.Dial("udp", "10.9.0.100:53") })
	_, err := flow.Write([]byte("x"))
	must(t, err)
	d1.awaitCheck()

	const wall = "table inet wall { chain input { type filter hook input priority 0; ip saddr { 10.9.0.11, 10.9.0.12 } accept; "
	p.runIn(d1.ns, "nft", wall+"tcp dport 80 drop; }; }")
	d1.openPorts(1)
	d1.awaitCheck()
	p.runIn(d2.ns, "nft", wall+"udp dport { 53, 60 } drop; }; }")
	d2.openPorts(1)
	d1.awaitCheck()
}
