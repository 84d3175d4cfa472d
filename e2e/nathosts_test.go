package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/conntrack"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const (
	natServers  = `destinations: [{address: 10.9.0.21, forward: masq}, {address: 10.9.0.22, forward: masq}]`
	natServers6 = `destinations: [{address: "2001:db8::21", forward: masq}, {address: "2001:db8::22", forward: masq}]`
)

// natPortTable translates port 80 to the service's own address.
const natPortTable = `
services:
  - {service: "tcp://10.9.0.100:80", scheduler: rr, snat: auto, ` + natServers + `}
  - {service: "udp://10.9.0.100:80", scheduler: rr, snat: auto, ` + natServers + `}
  - {service: "tcp://[2001:db8::100]:80", scheduler: rr, snat: auto, ` + natServers6 + `}
  - {service: "udp://[2001:db8::100]:80", scheduler: rr, snat: auto, ` + natServers6 + `}
`

// natTable adds port lists, which are translated to another address.
const natTable = natPortTable + `
  - {service: "tcp+udp://10.9.0.100:82,7000-7009", scheduler: rr, snat: [10.9.0.101], ` + natServers + `}
  - {service: "tcp+udp://[2001:db8::100]:82,7000-7009", scheduler: rr, snat: ["2001:db8::101"], ` + natServers6 + `}
`

// natGroups gives each family of natTable an owner of its own.
const natGroups = `
vips: [10.9.0.103]
groups:
  a: {vips: [10.9.0.100, 10.9.0.101], prefer: [d1]}
  b: {vips: ["2001:db8::100", "2001:db8::101"], prefer: [d2]}
`

const (
	natHeld    = 240 // flows that most tests hold
	natClients = 4
)

// natAddress returns an address of the lab. Family 0 is IPv4, and 1 is IPv6.
func natAddress(family, last int) netip.Addr {
	return netip.MustParseAddr([]string{"10.9.0.", "2001:db8::"}[family] + strconv.Itoa(last))
}

// natHosts are those of the option sourceNAT: the clients .61 to .64 on one host, and the real servers .21 and .22.
// These have an address of each family, and nothing else.
type natHosts struct {
	programs   *natFlows
	natServers []string
	ports      []uint16 // of the services that new flows use
	groups     []string // that have services
	drawn      int      // flows so far
}

func (l *lab) addNATHosts() {
	l.t.Helper()
	l.client, l.ports, l.groups = l.prefix+"c", []uint16{80, 82, 7005}, []string{api.DefaultGroup}
	l.programs = l.newNATFlows(l.client)
	l.lengthenBacklog()
	for _, n := range l.nodes {
		l.net().Sysctl(n.ns, "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	}
	add := func(ns string, lasts ...int) {
		l.namespace(ns)
		l.link(l.bridge, ns, "eth0")
		for _, last := range lasts {
			l.net().Address(ns, "eth0", natAddress(0, last).String()+"/24", natAddress(1, last).String()+"/64")
		}
		l.neverAskAgain(ns, "eth0")
	}
	add(l.client, 61, 62, 63, 64)
	for _, last := range []int{21, 22} {
		ns := fmt.Sprint(l.prefix, "r", last)
		add(ns, last)
		l.programs.listen(ns, l.ports...)
		l.natServers = append(l.natServers, ns)
	}
}

// targets returns the addresses and ports of the services.
func (l *lab) targets() (all []netip.AddrPort) {
	for _, port := range l.ports {
		all = append(all, netip.AddrPortFrom(natAddress(0, 100), port), netip.AddrPortFrom(natAddress(1, 100), port))
	}
	return all
}

// awaitTranslated waits until each service answers a new connection.
func (l *lab) awaitTranslated() {
	l.t.Helper()
	for _, to := range l.targets() {
		l.await("echo from "+to.String(), func() error {
			return netlab.Enter(l.client, func() error { return request(to, attemptTime) })
		})
	}
}

// draw returns the next flow. Sixteen in a row have the same ports: one for each client, family and protocol.
func (l *lab) draw() session {
	i := l.drawn
	l.drawn++
	family, row := i/natClients%2, i/16
	return &netlab.Conn{
		UDP:         i/8%2 == 1,
		Graceful:    true,
		From:        netip.AddrPortFrom(natAddress(family, 61+i%natClients), uint16(20_000+row)),
		To:          netip.AddrPortFrom(natAddress(family, 100), l.ports[row%len(l.ports)]),
		ServerFirst: (row+i/2)%2 == 0,
	}
}

func (l *lab) mustOpen(f session) session {
	l.t.Helper()
	if err := l.programs.open(f, deadAfter); err != nil {
		l.fail("%v", err)
	}
	return f
}

func (l *lab) openFlows(count int) (flows []session) {
	l.t.Helper()
	for range count {
		flows = append(flows, l.mustOpen(l.draw()))
	}
	return flows
}

// fail ends the test, and shows the directors' logs and rules.
func (l *lab) fail(format string, args ...any) {
	l.t.Helper()
	l.logs()
	for _, n := range l.nodes {
		l.t.Logf("%s has %d conntrack entries, and the rules\n%s", n.name, n.tracked(), n.ruleset())
	}
	l.t.Fatalf(format, args...)
}

// mustWork ends the test unless all flows work, and all messages so far had the right source and reached the right client.
func (l *lab) mustWork(when string, flows []session) {
	l.t.Helper()
	_, lost := netlab.Lost(flows, deadAfter)
	l.checkMessages()
	if len(lost) > 0 || l.t.Failed() {
		l.fail("%s: %d of %d flows are lost:\n%v", when, len(lost), len(flows), errors.Join(lost[:min(len(lost), 20)]...))
	}
	l.t.Logf("%s: all %d flows work", when, len(flows))
}

func (l *lab) checkMessages() {
	l.t.Helper()
	x := l.programs
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.strays) > 0 {
		l.t.Errorf("%d messages have reached another client; the first: %s", len(x.strays), x.strays[0])
	}
	for seen := range x.sources {
		last := 101
		if seen.port == 80 {
			last = 100
		}
		if slices.Contains(l.natServers, seen.server) && seen.from != natAddress(0, last) && seen.from != natAddress(1, last) {
			l.t.Errorf("port %d of %s has got a message from %s", seen.port, seen.server, seen.from)
		}
	}
}

// transfer moves a group while clients connect. None may fail, and at most three may retransmit. The held flows
// must survive, and so must those that begin during the move.
func (l *lab) transfer(group string, heir *node, held []session) {
	l.t.Helper()
	l.awaitOwners(l.groups...)
	began, repeated := time.Now(), l.repeatedHandshakes(l.client)
	brief := l.newcomersWithin(deadAfter, l.client, 20*time.Millisecond, l.targets()[:2]...)
	stop := l.keepDrawing(20 * time.Millisecond)
	brief.awaitServed(l, began)
	args := []string{"transfer", heir.name}
	if group != api.DefaultGroup {
		args = append(args, "--group", group)
	}
	heir.mustHA(args...)
	end := brief.awaitServed(l, time.Now().Add(time.Second)) // until after the relay
	brief.close()
	young, err := stop()
	what := fmt.Sprintf("transfer of %s to %s", group, heir.name)
	if failures := brief.unserved(began, end); len(failures) > 0 || err != nil {
		l.fail("%s: new connections have failed: %v\n%v", what, failures, err)
	}
	repeated = l.repeatedHandshakes(l.client) - repeated
	for _, f := range young {
		if f.Stats().Sent > 1 { // its first datagram got no answer
			repeated++
		}
	}
	count := len(young) + len(brief.all[l.targets()[0]]) + len(brief.all[l.targets()[1]])
	if l.t.Logf("%s: %d retransmissions in %d new connections", what, repeated, count); repeated > 3 {
		l.fail("%s: %d retransmissions, want at most 3; slow: %v", what, repeated, brief.slow)
	}
	l.mustWork(what, slices.Concat(held, young))
	closeFlows(young)
	if owner := l.awaitOwners(l.groups...)[group]; owner != heir {
		l.fail("%s: the owner is %s", what, owner.name)
	}
}

// keepDrawing opens a flow at every interval, whether or not the last one has had its answer.
func (l *lab) keepDrawing(every time.Duration) (stop func() ([]session, error)) {
	return l.keepDrawingFrom(every, func() (session, func() error) {
		f := l.draw()
		return f, func() error { return l.programs.open(f, deadAfter) }
	})
}

// keepDrawingFrom is keepDrawing for the flows that next returns.
func (l *lab) keepDrawingFrom(every time.Duration, next func() (f session, open func() error)) (stop func() ([]session, error)) {
	var (
		mu      sync.Mutex
		flows   []session
		errs    []error
		opening sync.WaitGroup
	)
	ctx, cancel := context.WithCancel(l.t.Context())
	l.t.Cleanup(opening.Wait)
	opening.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(every) {
			f, open := next()
			flows = append(flows, f)
			opening.Go(func() {
				err := open()
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, err)
			})
		}
	})
	return func() ([]session, error) {
		cancel()
		opening.Wait()
		return flows, errors.Join(errs...)
	}
}

// cutPower cuts the power of a director when the youngest of some new flows has just reached safeAge. These and the held
// flows must survive. It returns a function that starts the director again, whose kernel then has stale entries.
func (l *lab) cutPower(former *node, held []session) (boot func()) {
	l.t.Helper()
	young := l.openFlows(16 * len(l.ports))
	time.Sleep(time.Until(young[len(young)-1].Opened.Add(safeAge)))
	l.changePort(former.ns, "eth0", netlink.LinkSetDown)
	former.kill(syscall.SIGKILL)
	l.awaitTranslated()
	l.mustWork("loss of "+former.name, slices.Concat(held, young))
	closeFlows(young)
	return func() {
		l.net().Cable(former.ns, true)
		former.start()
	}
}

func (n *node) ruleset() string { return n.lab.runIn(n.ns, "nft", "--stateless", "list", "ruleset") }

// setting returns a sysctl of the node's host, such as net/ipv4/ip_forward.
func (n *node) setting(path string) string {
	n.lab.t.Helper()
	var text []byte
	n.lab.net().Do(n.ns, func() (err error) { text, err = os.ReadFile("/proc/sys/" + path); return err })
	return strings.TrimSpace(string(text))
}

// tracked returns the number of the host's conntrack entries.
func (n *node) tracked() int {
	n.lab.t.Helper()
	count, err := strconv.Atoi(n.setting("net/netfilter/nf_conntrack_count"))
	must(n.lab.t, err)
	return count
}

// translated returns the number of those that have a translated source.
func (n *node) translated() (count int) {
	n.lab.t.Helper()
	n.lab.net().Do(n.ns, func() error {
		table, err := conntrack.Open(0)
		if err != nil {
			return err
		}
		defer table.Close()
		return table.Each(func(conntrack.Translation) error { count++; return nil })
	})
	return count
}

// limitConntrack sets nf_conntrack_max, which applies to each host of a guest, until restore is called or the test ends.
func (l *lab) limitConntrack(entries int) (restore func()) {
	l.t.Helper()
	return l.setGlobally("net/netfilter/nf_conntrack_max", entries)
}

// setGlobally does the same for any sysctl that all hosts share.
func (l *lab) setGlobally(path string, value int) (restore func()) {
	l.t.Helper()
	testenv.Need(l.t, testenv.Guest)
	set := func(value any) { // only the first namespace may
		l.run("busybox", "nsenter", "-t", "1", "-n", "sh", "-c", fmt.Sprintf("echo %v >/proc/sys/%s", value, path))
	}
	before := l.nodes[0].setting(path)
	restore = func() { set(before) }
	l.t.Cleanup(restore)
	set(value)
	return restore
}
