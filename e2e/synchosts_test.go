package e2e_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

const youngTable = `
services:
  - service: tcp://10.9.0.100:80
    scheduler: rr
    destinations: [{address: "10.9.0.21:80"}, {address: "10.9.0.22:80"}]
  - service: tcp://[2001:db8::100]:80
    scheduler: rr
    destinations: [{address: "[2001:db8::21]:80"}, {address: "[2001:db8::22]:80"}]
`

var youngServices = [2]netip.AddrPort{netip.MustParseAddrPort("10.9.0.100:80"), netip.MustParseAddrPort("[2001:db8::100]:80")}

const (
	safeAge = 300 * time.Millisecond // with prompt sync, a connection of this age survives a host loss

	plainMulticast = "sync: {transport: multicast, prompt: false}\n" // the kernel's sync without the agent's help
)

func (l *lab) addYoungHosts() {
	l.t.Helper()
	for _, last := range []string{"21", "22"} {
		r := l.realServer("r"+last, "10.9.0."+last, pairVIP)
		l.net().Address(r.ns, "eth0", "2001:db8::"+last+"/64")
		l.net().Address(r.ns, "lo", pairVIP6+"/128")
	}
	if l.client = l.near; l.client == "" {
		l.client = l.prefix + "c"
		l.host(l.client, "10.9.0.60")
		l.net().Address(l.client, "eth0", "2001:db8::60/64")
	}
}

// closeFirewalls makes the directors drop all input but that of docs/reference/firewall.md, without the port for multicast.
func (l *lab) closeFirewalls() {
	l.t.Helper()
	for _, n := range l.nodes {
		l.runIn(n.ns, "nft", `table inet wall { chain input { type filter hook input priority 0; policy drop
			ip daddr `+pairVIP+` tcp dport 80 accept
			ip6 daddr `+pairVIP6+` tcp dport 80 accept
			ct state established accept
			iif lo accept
			icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept
			meta l4proto { tcp, udp } th dport { 7400, 7401 } accept; }; }`)
	}
}

func (l *lab) dropMulticast() (mend func()) { return l.drop("ip daddr 224.0.0.81") }

// awaitSynced waits until every standby could take over, and the client is served. It returns the active director.
func (l *lab) awaitSynced() *node {
	l.t.Helper()
	l.awaitWhole()
	if l.keepalived == nil {
		for _, n := range l.others(l.owner()) {
			l.awaitWarm(n)
			if len(l.nodes) == 2 {
				l.await("rules of a pair on "+n.name, n.paired)
			}
		}
	}
	l.awaitEcho(l.client, pairVIP)
	l.awaitEcho(l.client, pairVIP6)
	return l.owner()
}

// awaitPaths waits until the active director reports a working path with this transport to every standby.
func (l *lab) awaitPaths(active *node, transport string) {
	l.t.Helper()
	l.await("sync by "+transport, func() error {
		own, err := active.sees(active)
		paths := own.SyncPaths
		if err == nil && (len(paths) != len(l.nodes)-1 || slices.ContainsFunc(paths, func(p api.SyncPath) bool { return p.Broken || p.Transport != transport })) {
			err = fmt.Errorf("%+v", paths)
		}
		return err
	})
}

// openNext opens an idle connection, which stays open until the test ends.
func (l *lab) openNext() session {
	l.t.Helper()
	to := youngServices[l.opened%2]
	l.opened++
	return l.open(l.client, to.String())
}

// A share counts the connections that have survived, for IPv4 and IPv6.
type share struct{ alive, of [2]int }

func (s share) String() string {
	return fmt.Sprintf("IPv4 %d of %d, IPv6 %d of %d", s.alive[0], s.of[0], s.alive[1], s.of[1])
}

// loseActive opens rate connections a second for 1.8 s, and then disconnects the active director until another one serves.
// It adds the connections that had reached safeAge to sum. The youngest of them has only just reached it.
func (l *lab) loseActive(rate int, sum *share) (why error) {
	l.t.Helper()
	return l.loseHost(l.awaitSynced(), rate, sum)
}

// loseHost does the same to any director.
func (l *lab) loseHost(former *node, rate int, sum *share) (why error) {
	l.t.Helper()
	const span = 1500 * time.Millisecond
	time.Sleep(rand.N(time.Second)) // any phase of the directors' timers
	var sessions []session
	began, every := time.Now(), time.Second/time.Duration(rate)
	counted := 1 + int(span/every)
	for at := time.Duration(0); at < span+safeAge; at += every {
		time.Sleep(time.Until(began.Add(at)))
		sessions = append(sessions, l.openNext())
	}
	sessions = sessions[:counted]
	time.Sleep(time.Until(sessions[counted-1].Opened.Add(safeAge)))
	l.changePort(former.ns, "eth0", netlink.LinkSetDown)
	l.awaitEcho(l.client, pairVIP)
	l.awaitEcho(l.client, pairVIP6)
	lost, why := dead(sessions)
	for _, one := range sessions {
		family := slices.Index(youngServices[:], one.To)
		sum.of[family]++
		if !slices.Contains(lost, one) {
			sum.alive[family]++
		}
	}
	l.changePort(former.ns, "eth0", netlink.LinkSetUp)
	return why
}

// established returns how many established connections of these services a kernel has.
func established(t testing.TB, k *kernel.Client, services ...netip.AddrPort) (sum int) {
	for _, service := range services {
		destinations, err := k.Destinations(t.Context(), ipvs.ServiceAt(ipvs.TCP, service))
		if err != nil {
			t.Error(err)
		}
		for _, d := range destinations {
			sum += int(d.ActiveConnections)
		}
	}
	return sum
}

// kernel returns a client of the node's kernel, which is closed when the test ends.
func (n *node) kernel() *kernel.Client { return n.lab.kernelOf(n.ns) }

func (l *lab) kernelOf(ns string) *kernel.Client {
	l.t.Helper()
	return netlab.Open(l.net(), ns, func() (*kernel.Client, error) { return kernel.Dial() })
}

// delays opens count connections at random intervals, rate a second. For each of them and each standby, it returns
// the time from the SYN until the standby's kernel counts the connection. It asks no agent. No connection may
// end meanwhile, and the standbys must know all earlier ones.
func (l *lab) delays(rate, count int, standbys ...*node) (all []time.Duration) {
	l.t.Helper()
	var polling sync.WaitGroup
	defer polling.Wait()
	every := time.Second / time.Duration(rate)
	end := time.Now().Add(2*every*time.Duration(count) + patience)
	arrivals := make([][]time.Time, len(standbys))
	for i, n := range standbys {
		k := n.kernel()
		before := established(l.t, k, youngServices[:]...)
		polling.Go(func() {
			for ; len(arrivals[i]) < count && time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
				for has := established(l.t, k, youngServices[:]...) - before; len(arrivals[i]) < has; {
					arrivals[i] = append(arrivals[i], time.Now()) // records keep their order
				}
			}
		})
	}
	opened := make([]time.Time, count)
	for i := range opened {
		time.Sleep(every/2 + rand.N(every))
		opened[i] = l.openNext().Opened
	}
	polling.Wait()
	for i, times := range arrivals {
		if len(times) != count {
			l.logs()
			l.t.Fatalf("%s has learned %d connections, want %d", standbys[i].name, len(times), count)
		}
		for j, at := range times {
			if at.Before(opened[j]) {
				l.t.Fatalf("%s counts connection %d before it was opened", standbys[i].name, j)
			}
			all = append(all, at.Sub(opened[j]))
		}
	}
	return all
}

// awaitSame waits until the kernels of all directors have the same number of established connections.
func (l *lab) awaitSame() {
	l.t.Helper()
	last := l.open(l.client, youngServices[0].String()).From.String() // no earlier record is under way when this one has arrived
	var kernels []*kernel.Client
	for _, n := range l.nodes {
		kernels = append(kernels, n.kernel())
	}
	l.awaitWithin(comparing, "the same connections in all kernels", func() error {
		var counts []int
		for i, k := range kernels {
			if l.nodes[i].connections()[last].state != "ESTABLISHED" {
				return fmt.Errorf("%s lacks the one from %s", l.nodes[i].name, last)
			}
			counts = append(counts, established(l.t, k, youngServices[:]...))
		}
		return unless(slices.Min(counts) == slices.Max(counts), "%v", counts)
	})
}
