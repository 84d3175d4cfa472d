package e2e_test

import (
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const anotherSecret = "QUJDREVGR0hJSktMTU5PUFFSU1RVVldYWVphYmNkZWY="

// restartAs restarts the agent with these keys of "cluster".
func (n *node) restartAs(keys string) {
	n.lab.t.Helper()
	n.kill(syscall.SIGTERM)
	n.cluster = keys
	n.start()
}

// checkStaysStandby restarts standby with keys that the owner does not share. The clients must notice nothing.
func (l *lab) checkStaysStandby(owner, standby *node, keys string) {
	l.t.Helper()
	var held []session
	for _, vip := range l.vips {
		held = append(held, l.open(l.near, net.JoinHostPort(vip, "80")))
	}

	since := time.Now()
	standby.restartAs(keys)
	standby.awaitStatus(owner.name + " serves alone: " + standby.name + " does not understand the heartbeats")
	time.Sleep(10 * defaultLease) // longer than any wait for a peer that is taken for dead
	l.checkNoGap(owner, since)
	if _, why := dead(held); why != nil {
		l.t.Errorf("with%s: %v", keys, why)
	}
}

// TestPairWithAnotherSecret follows a standby that does not understand its owner through the owner's end.
func TestPairWithAnotherSecret(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	p, a, b := startPair(t, withSecret)
	other := p.shareSecret("other", anotherSecret)

	p.checkStaysStandby(a, b, other)
	a.awaitStatus(b.name + " runs but is rejected")
	b.says(1, "restart the agent on "+b.name, "status", "--check")
	b.says(1, "is alive and has the VIPs", "recover", "--dead", a.name, "--yes")

	a.kill(syscall.SIGKILL)
	p.awaitServing(b)
	p.checkOneOwner(time.Time{}, time.Now())
	if !testenv.Offered(testenv.Full) {
		return
	}

	p.checkStaysStandby(b, a, "")
	for _, n := range p.nodes {
		n.kill(syscall.SIGTERM)
	}
	p.startAll()
	p.awaitClients(p.near)

	b.restartAs("")
	p.awaitCalm()
}

// TestPairNotUnderstood has the other causes, and the other ways in which the peer's packets arrive.
func TestPairNotUnderstood(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	alongside(t)
	ipv6 := eachNode(func(n *node) {
		n.address, n.join = "2001:db8::1"+n.name[1:], "2001:db8::11, 2001:db8::12"
	})
	apart := eachNode(func(n *node) {
		if n.name == "d1" {
			n.lab.net().AddSegment("apart")
		}
		n.address, n.join = "10.7.0.1"+n.name[1:], "10.7.0.11, 10.7.0.12"
		n.lab.link("apart", n.ns, "eth1", n.address+"/24")
	})
	for name, tt := range map[string]struct {
		option
		noFrames bool
	}{
		"a secret on one side":       {allOf{}, false},
		"only datagrams":             {withSecret, true},
		"only datagrams of IPv6":     {ipv6, true},
		"a separate cluster network": {apart, false},
		"nftables":                   {withFence("nft"), false},
	} {
		t.Run(name, func(t *testing.T) {
			alongside(t)
			p, a, b := startPair(t, tt.option)
			if tt.noFrames {
				p.drop(p.bothWays(byLink)...)
			}
			p.checkStaysStandby(a, b, p.shareSecret("other", anotherSecret))
			a.kill(syscall.SIGTERM)
			p.awaitServing(b)
		})
	}

	t.Run("the owner has both secrets", func(t *testing.T) {
		alongside(t)
		p := newLab(t, aPair, echoedVIPs)
		for _, n := range p.nodes {
			n.cluster = p.shareSecret("both", doctorSecret+"\n"+anotherSecret)
		}
		a, b := p.startWatched()
		p.checkStaysStandby(a, b, p.shareSecret("other", anotherSecret))
	})

	t.Run("the owner has the previous release", func(t *testing.T) {
		alongside(t)
		p, a, b := startPair(t, withSecret, withProgram(released(t, newest)))
		b.program = ""
		p.checkStaysStandby(a, b, p.shareSecret("other", anotherSecret))
		a.kill(syscall.SIGTERM)
		p.awaitServing(b)
	})

	t.Run("only TCP passes", func(t *testing.T) {
		alongside(t)
		p, a, b := startPair(t)
		p.drop(p.bothWays(byLink)...)
		b.block("udp dport " + pairPort + " drop")
		since := time.Now()
		b.restartAs("")
		p.awaitLeader()
		time.Sleep(10 * defaultLease)
		p.applyOn(b, tableOfVIPs(append(p.vips, "10.9.0.109")...))
		p.checkNoGap(a, since)
	})

	t.Run("another cluster", func(t *testing.T) {
		alongside(t)
		p, a, b := startPair(t)
		b.kill(syscall.SIGTERM)
		a.kill(syscall.SIGTERM)
		third := p.addNode("d3", "10.9.0.13")
		third.makeHalf()
		for _, name := range []string{"lb", "another"} { // the first differs only in its id
			for _, n := range []*node{a, third} {
				n.kill(syscall.SIGTERM)
				n.wipe()
				n.join, n.cluster = a.address+", "+third.address, ", name: "+name
			}
			b.kill(syscall.SIGTERM)
			q := p.part(a, third)
			q.startWith(tableOfVIPs(pairVIP, pairVIP6, "10.9.0.109"))
			third.kill(syscall.SIGTERM)
			p.awaitServing(a)
			p.checkStaysStandby(a, b, "")
		}
	})

	t.Run("a virtual MAC address", func(t *testing.T) {
		alongside(t)
		p := newLab(t, aPair, onlyVIPs(pairVIP), echoing, withKey("vip.networks", "{virtual: vm0}"), withKey("vip.allow", "[10.9.0.0/24]"))
		for _, n := range p.nodes {
			p.ip(n.ns, "link add vm0 link eth0 address 00:00:5e:00:01:33 type macvlan mode private")
			p.net().Sysctl(n.ns, "net.ipv6.conf.vm0.disable_ipv6=1", "net.ipv4.conf.all.arp_ignore=1", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.vm0.rp_filter=0")
			p.ip(n.ns, "link set vm0 up")
		}
		a := p.startWith("services: []\nvips: [{address: " + pairVIP + ", network: virtual}]\n")
		b := p.others(a)[0]
		p.awaitClients(p.near)
		p.checkStaysStandby(a, b, p.shareSecret("other", anotherSecret))
	})
}

// TestPairBesideAnUnknownSender starts a director alone, while its peer's host sends what no release does. That host
// has the VIP of one group, and one of the two VIPs of another.
func TestPairBesideAnUnknownSender(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	alongside(t)
	const groups = "groups: {taken: {vips: [10.9.0.110]}, mixed: {vips: [10.9.0.111, '2001:db8::111']}}\n"
	p := newLab(t, aPair, echoedVIPs)
	p.startWith(tableOfVIPs(p.vips...) + groups)
	p.awaitOwners("taken", "mixed")
	gone, alone := p.nodes[0], p.nodes[1]
	for _, n := range p.nodes {
		n.kill(syscall.SIGTERM)
	}

	p.runIn(gone.ns, gone.binary(), "release", "--config", gone.dir+".yaml")
	p.net().Address(gone.ns, "eth0", "10.9.0.110/32", "10.9.0.111/32")
	var conn *net.UDPConn
	p.net().Do(gone.ns, func() (err error) {
		port := func(n *node) *net.UDPAddr {
			return net.UDPAddrFromAddrPort(netip.MustParseAddrPort(n.address + ":" + pairPort))
		}
		conn, err = net.DialUDP("udp", port(gone), port(alone))
		return err
	})
	defer conn.Close()
	go func() {
		for notify.Sleep(t.Context(), defaultLease/6) {
			_, _ = fmt.Fprint(conn, "IHB9") // refused until the agent listens
		}
	}()

	awaitOwner := func(group string, want *node) {
		t.Helper()
		p.await(want.name+" as the owner of "+group, func() error {
			s, err := alone.status()
			owner := s.Owner(group)
			return unless(owner != nil && owner.Node == want.name, "%+v, %v", owner, err)
		})
	}
	alone.start()
	p.awaitClients(p.near)
	p.awaitEcho(p.near, "2001:db8::111")
	awaitOwner("mixed", alone)
	awaitOwner("taken", gone)

	p.ip(gone.ns, "address del 10.9.0.110/32 dev eth0")
	awaitOwner("taken", alone)
}
