package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

const (
	pairVIP  = "10.9.0.100"
	pairVIP6 = "2001:db8::100"
	pairPort = "7400" // the default of cluster.port
)

// gatewayHosts are those of the option routed.
//
//	d1 .11   d2 .12   near .60   probes
//	 └────────┴───┬────┴──────────┘       10.9.0.0/24, 2001:db8::/64
//	          gateway .1
//	              └── far .60             10.8.0.0/24, 2001:db8:8::/64
type gatewayHosts struct {
	gateway, near, far string // the last two are clients
}

// startPair starts a pair with a VIP of each family, and probes both. It returns the owner and the standby.
func startPair(t testing.TB, options ...option) (p *lab, a, b *node) {
	t.Helper()
	p = newLab(t, aPair, echoedVIPs, allOf(options))
	a, b = p.startWatched()
	return p, a, b
}

// makeHalf configures the node as one half of a pair.
func (n *node) makeHalf() {
	n.join, n.expect, n.nice = "10.9.0.11, 10.9.0.12", 2, -15
	n.keys["cluster.pair"], n.keys["vip.interface"] = "true", "eth0"
}

func (n *node) isHalf() bool { return n.keys["cluster.pair"] != "" }

// leavePair takes cluster.pair out of the node's configuration, and gives it these keys of "cluster".
func (n *node) leavePair(keys string) {
	delete(n.keys, "cluster.pair")
	n.cluster = keys
}

// addGateway adds the gateway and the clients to a lab whose nodes have IPv6.
func (l *lab) addGateway() {
	l.t.Helper()
	l.gateway, l.near, l.far = l.prefix+"g", l.prefix+"n", l.prefix+"f"
	l.net().AddSegment(l.bridge + "f")
	for _, ns := range []string{l.gateway, l.near, l.far} {
		l.namespace(ns)
	}
	l.link(l.bridge, l.gateway, "eth0", "10.9.0.1/24", "2001:db8::1/64")
	l.link(l.bridge+"f", l.gateway, "eth1", "10.8.0.1/24", "2001:db8:8::1/64")
	l.net().Sysctl(l.gateway, "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	l.link(l.bridge, l.near, "eth0", "10.9.0.60/24", "2001:db8::60/64")
	l.link(l.bridge+"f", l.far, "eth0", "10.8.0.60/24", "2001:db8:8::60/64")
	l.defaultRoutes(l.far, "10.8.0.1", "2001:db8:8::1")
	for _, n := range l.nodes {
		l.defaultRoutes(n.ns, "10.9.0.1", "2001:db8::1")
	}
	l.neverAskAgain(l.gateway, "eth0")
	l.neverAskAgain(l.near, "eth0")
}

func (l *lab) defaultRoutes(ns string, gateways ...string) {
	l.t.Helper()
	for _, gateway := range gateways {
		l.runIn(ns, "ip", "route", "add", "default", "via", gateway)
	}
}

// neverAskAgain makes a host keep a hardware address until another one is announced. Otherwise it would
// make up for a missing announcement within the patience of a test.
func (l *lab) neverAskAgain(ns, device string) {
	l.t.Helper()
	l.net().Sysctl(ns, "net.ipv4.neigh."+device+".delay_first_probe_time=3600", "net.ipv6.neigh."+device+".delay_first_probe_time=3600")
}

// startWatched starts the pair, and a probe for each family of its VIPs. It returns the owner and the standby.
func (l *lab) startWatched() (a, b *node) {
	l.t.Helper()
	l.start()
	l.probe = l.newProbe(l.vips[0])
	if slices.Contains(l.vips[1:], pairVIP6) {
		l.probe6 = l.newProbeEvery(5*probeInterval, 2, pairVIP6, "eth0")
	}
	return l.awaitCalm()
}

// awaitPaired waits until each half could take over alone.
func (l *lab) awaitPaired() {
	l.t.Helper()
	for _, n := range l.nodes {
		l.awaitEligible(n, "")
		if n.isHalf() {
			l.await("rules of a pair on "+n.name, n.paired)
		}
	}
}

// paired returns an error unless the node has recorded its peer.
func (n *node) paired() error {
	text, err := os.ReadFile(filepath.Join(n.dir, "node.json"))
	if err != nil {
		return err
	}
	var record struct{ Peer struct{ ID string } }
	if err := json.Unmarshal(text, &record); err != nil {
		return err
	}
	return unless(record.Peer.ID != "", "node.json names no peer")
}

// awaitCalm waits until the pair is whole, and the leader serves both clients. It returns that director and the standby.
func (l *lab) awaitCalm() (a, b *node) {
	l.t.Helper()
	l.awaitWhole()
	a = l.settle()
	l.awaitServing(a)
	l.awaitClients(l.near, l.far)
	return a, l.others(a)[0]
}

func (l *lab) probes() []*probe {
	return slices.DeleteFunc([]*probe{l.probe, l.probe6}, func(p *probe) bool { return p == nil })
}

// awaitServing waits until the probes see only n accept packets. It asks no agent.
func (l *lab) awaitServing(n *node) {
	l.t.Helper()
	since := time.Now()
	for _, probe := range l.probes() {
		l.await(fmt.Sprintf("%s on %s alone", probe.VIP, n.name), func() error {
			if owner := probe.owner(); owner != n.name || probe.stayed() < stay || probe.last(n.name).Before(since) {
				return fmt.Errorf("%q has had it for %v", owner, probe.stayed())
			}
			return nil
		})
	}
}

// awaitClients waits until each client gets an echo from each VIP, on a new connection.
func (l *lab) awaitClients(clients ...string) {
	l.t.Helper()
	for _, client := range clients {
		for _, vip := range l.vips {
			l.awaitEcho(client, vip)
		}
	}
}

func (l *lab) awaitEcho(client, vip string) {
	l.t.Helper()
	l.await(fmt.Sprintf("echo from %s to %s", vip, client), func() error {
		return netlab.Enter(client, func() error { return request(netip.AddrPortFrom(netip.MustParseAddr(vip), 80), attemptTime) })
	})
}

// checkOneOwner fails the test if both directors accepted packets at once in this time. The zero time is the start.
func (l *lab) checkOneOwner(from, to time.Time) {
	l.t.Helper()
	for _, probe := range l.probes() {
		if _, overlap := netlab.MovesOf(probe.between(from, to)); overlap > 0 {
			l.logs()
			l.t.Errorf("%s: %d packets were taken while the other director took them too", probe.VIP, overlap)
		}
	}
}

// checkNoGap fails the test unless n, and only n, has accepted every request since from. It counts
// requests, so a slow machine makes no gap. n must still serve.
func (l *lab) checkNoGap(n *node, from time.Time) {
	l.t.Helper()
	l.awaitServing(n)
	for _, probe := range l.probes() {
		probe.checkNoGap(l, n, from)
	}
}

func (p *probe) checkNoGap(l *lab, n *node, from time.Time) {
	l.t.Helper()
	to := time.Now()
	l.await(fmt.Sprintf("%s on %s", p.VIP, n.name), func() error { // the answers to earlier requests have then arrived
		if p.last(n.name).Before(to.Add(stay)) {
			return fmt.Errorf("%q has it; the check began at %s", p.owner(), from.Format(time.StampMicro))
		}
		return nil
	})
	missed, others := p.missed(n.name, from, to)
	if len(missed) == 0 && others == 0 {
		return
	}

	l.t.Errorf("%s: %s has not accepted %d requests, and other directors have accepted %d", p.VIP, n.name, len(missed), others)
	if len(missed) > 0 {
		l.t.Logf("the first was sent at %s, %v after the check began", missed[0].Format(time.StampMicro), missed[0].Sub(from))
		// A summary of the suite has only the start of each message, and so of the log.
		for _, line := range n.loggedFrom(missed[0].Add(-10 * time.Millisecond)) {
			l.t.Log(line)
		}
	}
	l.logs()
}

// loggedFrom returns the first few lines that the agent has logged from that time on.
func (n *node) loggedFrom(from time.Time) (lines []string) {
	const most = 4
	log, _ := os.ReadFile(n.dir + ".log")

	for line := range strings.Lines(string(log)) {
		stamp, _, _ := strings.Cut(strings.TrimPrefix(line, "time="), " ")
		if at, err := time.Parse(time.RFC3339, stamp); err == nil && !at.Before(from) && len(lines) < most {
			lines = append(lines, line)
		}
	}
	return lines
}

// A beaconPath returns the frames, for lab.drop, of one path in one direction.
type beaconPath func(p *lab, from, to *node) []string

// byPort is the cluster port, with raft and the lease.
func byPort(_ *lab, from, to *node) []string {
	direct := fmt.Sprintf("iifname %s oifname %s meta l4proto { tcp, udp } ", from.ns, to.ns)
	return []string{direct + "th dport " + pairPort, direct + "th sport " + pairPort}
}

// byLink is the frames on eth0 that are not IP.
func byLink(_ *lab, from, to *node) []string {
	return []string{fmt.Sprintf("iifname %s oifname %s ether type 0x88b5", from.ns, to.ns)}
}

// byGateway is what the gateway routes from one director to the other.
func byGateway(p *lab, _, to *node) []string {
	return []string{fmt.Sprintf("iifname %s oifname %s udp dport %s", p.gateway, to.ns, pairPort)}
}

// bySwitch is all that does not pass the gateway: the first two paths, ARP and VRRP.
func bySwitch(_ *lab, from, to *node) []string {
	return []string{fmt.Sprintf("iifname %s oifname %s", from.ns, to.ns)}
}

// oneWay returns the frames of the paths in one direction: mend := p.drop(p.oneWay(a, b, byPort, byLink)...)
func (l *lab) oneWay(from, to *node, paths ...beaconPath) (frames []string) {
	for _, path := range paths {
		frames = append(frames, path(l, from, to)...)
	}
	return frames
}

// bothWays returns the frames of the paths in both directions.
func (l *lab) bothWays(paths ...beaconPath) []string {
	return append(l.oneWay(l.nodes[0], l.nodes[1], paths...), l.oneWay(l.nodes[1], l.nodes[0], paths...)...)
}

// firewall makes both hosts drop what arrives for the cluster port, and VRRP.
func (l *lab) firewall() (mend func()) {
	l.t.Helper()
	for _, n := range l.nodes {
		l.runIn(n.ns, "nft", "table inet wall { chain input { type filter hook input priority 0; "+
			"meta l4proto { tcp, udp } th dport "+pairPort+" drop; meta l4proto 112 drop; }; }")
	}
	return func() {
		for _, n := range l.nodes {
			l.runIn(n.ns, "nft", "delete table inet wall")
		}
	}
}
