package e2e_test

import (
	"net/netip"
	"strings"
	"testing"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

var asksNeighbors = withKey("cluster.ask_neighbors", "true")

// meet lets each director exchange a packet with a host on its link, and waits until that stands in for the gateway.
func (l *lab) meet(neighbour string) {
	l.t.Helper()
	for _, n := range l.nodes {
		_ = netlab.Enter(n.ns, func() error { return request(netip.AddrPortFrom(netip.MustParseAddr(neighbour), 9), attemptTime) }) // refused
	}
	l.await("a stand-in on each director", func() error {
		out, _ := l.nodes[0].ha("status")
		text := strings.Join(strings.Fields(out), " ")
		return unless(strings.Contains(text, "default gateway: the neighbour ") && !strings.Contains(text, "no neighbour answers"), "%s", out)
	})
}

// TestPairAsksNeighbors loses the owner's messages. Only a standby whose stand-in answers makes that owner yield.
func TestPairAsksNeighbors(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	p := newLab(t, barePair, onlyVIPs(pairVIP), asksNeighbors)
	p.start()
	a := p.awaitLeader()
	b := p.others(a)[0]
	b.awaitWords("status", "no neighbour answers in its place")
	p.addNeighbour()
	p.meet("2001:db8::60")
	p.probe = p.newProbe(pairVIP)
	p.awaitServing(a)
	p.drop(p.oneWay(a, b, bySwitch)...)
	p.awaitServing(b)
}
