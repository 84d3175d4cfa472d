package e2e_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// narrow makes the switch drop the packets above that size, and count them.
func (l *lab) narrow(mtu int) (mend func()) {
	l.t.Helper()
	for _, n := range l.nodes { // otherwise the switch would see several segments as one packet
		l.ip(n.ns, "link set eth0 gso_max_segs 1")
	}
	return l.drop(fmt.Sprintf("meta length > %d counter", mtu))
}

// checkNothingTooLarge fails the test if narrow has dropped a packet.
func (l *lab) checkNothingTooLarge() {
	l.t.Helper()
	if rules := l.runIn(l.net().Switch(), "nft", "list ruleset"); !strings.Contains(rules, "counter packets 0 ") {
		l.t.Errorf("the nodes send packets that are too large:\n%s", rules)
	}
}

// largeTable has the probed VIPs, and as many groups as a table can have.
func (l *lab) largeTable() string {
	table := tableOfVIPs(l.vips...) + "groups:\n"
	for i := range 32 {
		table += fmt.Sprintf("  a-group-with-a-long-name-%d: {vips: [10.9.0.%d]}\n", i, 150+i)
	}
	return table
}

// TestSmallMTUFromTheStart forms a pair of hosts with jumbo frames.
func TestSmallMTUFromTheStart(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	p := newLab(t, aPair, echoedVIPs, withSecret, slowly)
	for _, n := range p.nodes {
		p.ip(n.ns, "link set eth0 mtu 9000")
		p.ip(p.net().Switch(), "link set "+n.ns+" mtu 9000")
	}
	p.narrow(1280)
	a, b := p.startWatched()
	p.applyOn(b, p.largeTable())
	a.mustHA("drain", a.name, "--message", strings.Repeat("long ", 50))
	p.awaitServing(b)
	a.mustHA("undrain", a.name)
	p.checkNothingTooLarge()

	a.consult(0).finds(0, "ports: note: path-mtu: to "+b.name+"*is 1280*9000", "path-mtu: from "+b.name+"*is 1280", "!port-blocked")

	p.narrow(1000)
	a.kill(syscall.SIGTERM)
	a.start()
	b.awaitStatus("the path's MTU is at least 1280")
	a.awaitDiagnosis("ports: attention: path-mtu: to "+b.name+"*is 1000*needs 1280", "!port-blocked", "!firewall", "!open port", "!allow TCP")
}

// TestMTUShrinks narrows the path under the open connections of three nodes with IPv6.
func TestMTUShrinks(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	l := newLab(t, threeNodes, onlyVIPs(pairVIP, pairVIP6), withSecret, slowly)
	for _, n := range l.nodes {
		n.address = strings.Replace(n.address, "10.9.0.", "2001:db8::", 1)
		n.join = "2001:db8::11, 2001:db8::12, 2001:db8::13"
	}
	l.start()
	l.awaitWhole()

	l.narrow(1280)
	standby := l.others(l.owner())[0]
	l.applyOn(standby, l.largeTable())
	l.awaitWhole()
	l.checkNothingTooLarge()
	standby.consult(0).finds(0, "path-mtu: to d*is 1280*1500", "path-mtu: from d*is 1280")
}

// TestSmallMTUBesideTheRelease forms a pair of which only one half limits the segments.
func TestSmallMTUBesideTheRelease(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	alongside(t)
	p := newLab(t, aPair, echoedVIPs, withSecret, slowly)
	p.nodes[0].program = released(t, newest)
	p.narrow(1280)
	a, b := p.startWatched()
	p.applyOn(b, p.largeTable())
	a.mustHA("transfer")
	p.awaitServing(b)
	p.applyOn(a, tableOfVIPs(p.vips...), "--allow-deletes", "1000")
	p.checkNothingTooLarge()
}
