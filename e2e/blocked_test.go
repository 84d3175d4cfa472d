package e2e_test

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// shut drops what arrives for the node's cluster and gossip ports. The node can still connect to others.
func (n *node) shut() (open func()) {
	n.lab.t.Helper()
	n.lab.runIn(n.ns, "nft", "table inet shut { chain input { type filter hook input priority 0; meta l4proto { tcp, udp } th dport { 7400, 7401 } drop; }; }")
	return func() { n.lab.runIn(n.ns, "nft", "delete table inet shut") }
}

// TestStatusOfABlockedPort blocks a node before its first start. It may or may not become a member, depending on its
// random id, and both sides name its port in either case.
func TestStatusOfABlockedPort(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, threeNodes, slowly)
	open := l.node("d2").shut()
	l.startAll()
	for _, n := range l.nodes {
		n.awaitWords("status", " 10.9.0.12:7400 are blocked, but the other direction works")
	}
	open()
	l.awaitLeader()
	for _, n := range l.nodes {
		l.await("no blocked port in the status of "+n.name, func() error {
			out, _ := n.ha("status")
			return unless(!strings.Contains(out, "blocked"), "%s", out)
		})
	}
}

// TestStatusOfMembersThatAreApart asks the only node that still reaches both others.
func TestStatusOfMembersThatAreApart(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, threeNodes, slowly)
	l.startAll()
	l.awaitLeader()

	const fault = "d1 and d2 do not reach each other"
	d1, d3 := l.node("d1"), l.node("d3")
	l.runIn(d1.ns, "nft", "table inet apart { chain input { type filter hook input priority 0; ip saddr 10.9.0.12 drop; }; }")
	d3.awaitWords("status", fault)

	l.runIn(d1.ns, "nft", "delete table inet apart")
	l.await("the end of the fault", func() error {
		out, _ := d3.ha("status")
		return unless(!strings.Contains(out, fault), "%s", out)
	})
}
