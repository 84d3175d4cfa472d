package e2e_test

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// An absence takes a director away, and returns what brings it back.
type absence func(*lab, *node) (back func())

// TestPairStandbyReturns lets the standby's port forward only when the standby serves too. It hears the owner first.
func TestPairStandbyReturns(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	p := newLab(t, aPair, echoedVIPs)
	p.start()
	a := p.awaitLeader()
	b := p.others(a)[0]
	awaitVIPs := func(want bool) {
		p.await(fmt.Sprintf("%s with the VIPs: %t", b.name, want), func() error {
			return unless(slices.Contains(netlab.Addresses(b.ns, "eth0", unix.AF_INET), pairVIP) == want, "not yet")
		})
	}
	var announcements func() int
	p.returnLate(b, unplugged, func() {
		awaitVIPs(true)
		time.Sleep(defaultLease) // its first announcement is lost, and the second would be due soon
		announcements = p.countAnnouncements(b)
		p.drop(p.oneWay(b, a, bySwitch, byGateway)...)
		awaitVIPs(false)
	})
	if n := announcements(); n > 0 {
		p.logs()
		t.Errorf("%s has sent %d announcements", b.name, n)
	}
}

// TestReturnsBehindSpanningTree holds connections to haproxy while a director returns behind a port that forwards late.
func TestReturnsBehindSpanningTree(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	haproxy := testenv.Program(t, "haproxy")
	alongside(t)
	vips := onlyVIPs(pairVIP, pairVIP6)
	run := func(name string, with option, seconds ...float64) {
		t.Run(name, func(t *testing.T) {
			alongside(t)
			l := newLab(t, with)
			l.startProxies(haproxy)
			if l.near == "" {
				l.addNeighbour()
			}
			l.start()
			for i, delay := range seconds {
				away := l.awaitLeader()
				if i%2 == 0 { // otherwise it is the owner that leaves
					away = l.others(away)[0]
				}
				l.returnLate(away, []absence{unplugged, powerCut, stopped}[i%3], func() {
					time.Sleep(time.Duration(delay * float64(time.Second)))
				})
			}
		})
	}
	for i := range 4 { // twenty returns, 2 to 30 s late
		var seconds []float64
		for j := range 5 {
			seconds = append(seconds, 2+28*float64(4*j+i)/19)
		}
		run(fmt.Sprint("a pair ", i+1), allOf{aPair, vips}, seconds...)
	}
	run("four IPv4 VIPs", allOf{aPair, onlyVIPs("10.9.0.97", "10.9.0.98", "10.9.0.99", pairVIP, pairVIP6)}, 2.5, 5, 8, 11, 14) // they use up the limit on ARP
	run("without a gateway", allOf{barePair, vips}, 2.5, 5)
	run("groups", allOf{aPair, ownedGroups, withoutServices}, 2.5, 5, 8)
	run("three", allOf{threeNodes, routed, vips}, 2.5, 5, 8)
}

// addNeighbour gives a lab without a gateway its near client.
func (l *lab) addNeighbour() {
	l.t.Helper()
	l.near = l.prefix + "n"
	l.namespace(l.near)
	l.link(l.bridge, l.near, "eth0", "10.9.0.60/24", "2001:db8::60/64")
	l.neverAskAgain(l.near, "eth0")
}

// startProxies runs haproxy on port 80 of each node, in front of an echo server.
func (l *lab) startProxies(haproxy string) {
	l.t.Helper()
	const config = "global\n nbthread 1\n maxconn 200\nlisten echo\n bind :::80 v4v6\n server echo 127.0.0.1:8080\n"
	for _, n := range l.nodes {
		l.serveOn(n.ns, "8080")
		must(l.t, os.WriteFile(n.dir+".cfg", []byte(config), 0o600))
		l.net().Start(n.ns, exec.Command(haproxy, "-db", "-f", n.dir+".cfg"), n.dir+".haproxy")
	}
}

// returnLate takes a director away, and brings it back behind a port that forwards when wait returns. No connection to
// the owner may break.
func (l *lab) returnLate(away *node, leave absence, wait func()) {
	l.t.Helper()
	back := leave(l, away)
	forward := walledIn(l, away)
	for _, vip := range []string{pairVIP, pairVIP6} {
		has := func(n *node) bool { return slices.Contains(netlab.Addresses(n.ns, "eth0", unix.AF_UNSPEC), vip) }
		l.await(vip+" on another director than "+away.name, func() error {
			return unless(slices.ContainsFunc(l.others(away), has), "none has the address")
		})
	}
	time.Sleep(2 * defaultLease)
	busy := l.keepBusy()
	back()
	wait()
	forward()
	l.awaitWhole()
	time.Sleep(4 * defaultLease) // leadership may follow the owner
	ended, broken := time.Now(), 0
	for _, c := range busy {
		l.await("an answer or an error for "+c.String(), func() error {
			s := c.Stats()
			return unless(s.Err != nil || s.Last.After(ended), "it hangs")
		})
		if err := c.Stats().Err; err != nil {
			broken++
			l.t.Logf("%s: %v", c, err)
		}
		c.Close()
	}
	if broken > 0 {
		l.logs()
		l.t.Errorf("the return of %s has broken %d of %d connections", away.name, broken, len(busy))
	}
}

// keepBusy opens twenty connections, from each client to each VIP.
func (l *lab) keepBusy() (busy []*netlab.Conn) {
	l.t.Helper()
	clients := slices.DeleteFunc([]string{l.near, l.far}, func(ns string) bool { return ns == "" })
	for i := range 20 {
		client, vip := clients[i/2%len(clients)], []string{pairVIP, pairVIP6}[i%2]
		l.awaitEcho(client, vip)
		c := &netlab.Conn{To: netip.AddrPortFrom(netip.MustParseAddr(vip), 80)}
		l.t.Cleanup(c.Close)
		must(l.t, c.Open(client))
		must(l.t, c.Ping(patience))
		go c.KeepBusy(func() time.Duration { return 25 * time.Millisecond }, patience)
		busy = append(busy, c)
	}
	return busy
}

// countAnnouncements returns a function that tells how often the near client has heard n announce a VIP since.
func (l *lab) countAnnouncements(n *node) func() int {
	l.t.Helper()
	fd := l.net().PacketSocket(l.near, "eth0", unix.SOCK_RAW, 0)
	l.t.Cleanup(func() { _ = unix.Close(fd) })
	filter := []bpf.Instruction{ // from n, but no beacon
		bpf.LoadAbsolute{Off: 8, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(l.net().MAC(n.ns, "eth0")[2:]), SkipTrue: 3},
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0x88b5, SkipTrue: 1},
		bpf.RetConstant{Val: 256},
		bpf.RetConstant{},
	}
	must(l.t, rawip.Receive(fd, unix.ETH_P_ALL, filter))
	return func() (count int) {
		for frame := make([]byte, 256); ; {
			size, _, err := unix.Recvfrom(fd, frame, unix.MSG_DONTWAIT)
			if err != nil {
				return count
			}
			if a, _, ok := rawip.ParseAnnouncement(frame[:size]); ok && slices.Contains(l.vips, a.String()) {
				count++
			}
		}
	}
}
