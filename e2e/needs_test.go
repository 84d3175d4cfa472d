package e2e_test

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// needsTable has a service for each need. The servers reply to the clients through the VIPs that end in 102.
const needsTable = `
vips: [10.9.0.100, 10.9.0.101, 10.9.0.102, "2001:db8::100", "2001:db8::102", {address: 10.8.0.100, network: side}]
services:
  - {service: "tcp://10.9.0.100:80", ` + natServers + `}
  - {service: "tcp://[2001:db8::100]:80", ` + natServers6 + `}
  - {service: "fwmark://7", destinations: [{address: "10.9.0.21:80", forward: masq}]}
`

const markRule = "table ip marks { chain in { type filter hook prerouting priority -150; ip daddr 10.9.0.101 meta mark set %d; }; }"

// newNeedsLab returns a pair whose directors meet the needs of needsTable.
func newNeedsLab(t *testing.T, options ...option) *lab {
	l := newLab(t, append(options, aPair, sourceNAT, slowly, withKey("vip.networks", "{side: eth1}"), withKey("vip.allow", `[10.8.0.0/15, "2001:db8::/64"]`))...)
	l.ports = []uint16{80}

	l.net().AddSegment(l.bridge + "v")
	l.link(l.bridge+"v", l.client, "eth1", "10.8.0.61/24")
	for i, n := range l.nodes {
		l.link(l.bridge+"v", n.ns, "eth1", fmt.Sprintf("10.8.0.%d/24", 11+i))
		l.net().Sysctl(n.ns, "net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.eth0.send_redirects=0", "net.ipv4.conf.all.arp_ignore=1")
		l.runIn(n.ns, "nft", fmt.Sprintf(markRule, 7))
		l.occupy(n.ns, ":81")
	}
	for _, ns := range l.natServers {
		l.net().Sysctl(ns, "net.ipv6.conf.eth0.accept_redirects=0")
		l.runIn(ns, "sh", "-ec", "ip route add 10.9.0.56/29 via 10.9.0.102; ip route add 10.9.0.64 via 10.9.0.102; ip route add 2001:db8::60/124 via 2001:db8::102")
	}
	return l
}

// faultOf returns the fault with that code that the status of n has for n, or nil.
func (n *node) faultOf(code string) *api.Fault {
	s, _ := n.status()
	if i := slices.IndexFunc(s.Faults, func(f api.Fault) bool { return f.Code == code && slices.Contains(f.Nodes, n.name) }); i >= 0 {
		return &s.Faults[i]
	}
	return nil
}

func (n *node) awaitSeverity(code string, severity api.Severity) (f *api.Fault) {
	n.lab.t.Helper()
	n.lab.await(fmt.Sprintf("%s %s on %s", severity, code, n.name), func() error {
		f = n.faultOf(code)
		return unless(f != nil && f.Severity == severity, "%+v", f)
	})
	return f
}

var remedyCommand = regexp.MustCompile(`sysctl -w \S+|ip link set \S+ arp on|meta mark set \d+`)

// paste runs the command in a remedy. The operator must put the setting of a mark into a rule of their own.
func (n *node) paste(remedy string) {
	n.lab.t.Helper()
	command := remedyCommand.FindString(remedy)
	if strings.HasPrefix(command, "meta") {
		command = "nft add rule ip marks in ip daddr 10.9.0.101 " + command
	}
	if command == "" {
		n.lab.t.Fatalf("the remedy has no command: %s", remedy)
	}
	n.lab.runIn(n.ns, "sh", "-ec", command)
}

// keepsVIPs fails the test if the VIPs move in a time that would suffice for any need.
func (l *lab) keepsVIPs(owner *node) {
	l.t.Helper()
	for end := time.Now().Add(12 * time.Second); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		if s, err := owner.status(); err != nil || s.Leader != owner.name {
			l.fail("the VIPs have left %s for %q; %v", owner.name, s.Leader, err)
		}
	}
}

// TestNeeds breaks each need on the standby, then on the owner, and then on both.
func TestNeeds(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	l := newNeedsLab(t)
	l.startWith(needsTable)

	for _, c := range []struct{ name, breaks, code, target string }{
		{"IPv4 forwarding", "sysctl -w net.ipv4.ip_forward=0", "no-forwarding", "10.9.0.100:80"},
		{"forwarding of one interface", "sysctl -w net.ipv4.conf.eth0.forwarding=0", "no-forwarding", "10.9.0.100:80"},
		{"IPv6 forwarding", "sysctl -w net.ipv6.conf.all.forwarding=0", "no-forwarding", "[2001:db8::100]:80"},
		{"another mark", "nft 'flush chain ip marks in; " + fmt.Sprintf(markRule, 8) + "'", "no-mark", "10.9.0.101:80"},
		{"ARP", "ip link set eth1 arp off", "vip-unannounced", "10.8.0.100:81"},
	} {
		owner := l.awaitOwners(api.DefaultGroup)[api.DefaultGroup]
		standby := l.others(owner)[0]
		served := func() error {
			l.runIn(l.client, "ip", "neigh", "flush", "dev", "eth1")
			return netlab.Enter(l.client, func() error { return reach(netip.MustParseAddrPort(c.target)) })
		}
		l.await(c.name+": a client", served)

		l.runIn(standby.ns, "sh", "-ec", c.breaks)
		f := standby.awaitSeverity(c.code, api.Attention)
		owner.says(1, f.Message, "status", "--check")
		owner.says(1, f.Message, "transfer", standby.name)
		if out := standby.consult(0).end().String(); !strings.Contains(out, f.Message) {
			t.Errorf("%s: doctor says\n%s", c.name, out)
		}
		standby.paste(f.Remedy)
		owner.awaitCheck()
		l.awaitOwners(api.DefaultGroup)

		began := time.Now()
		l.runIn(owner.ns, "sh", "-ec", c.breaks)
		if served() == nil {
			t.Errorf("%s: the owner serves without it", c.name)
		}
		l.awaitWithin(15*time.Second-time.Since(began), c.name+": a client after the owner's fault", served)
		t.Logf("%s: served again after %v; %s; %s", c.name, time.Since(began).Round(100*time.Millisecond), f.Cause(), f.Remedy)
		owner.paste(f.Remedy)
		owner.awaitCheck()

		owner = l.awaitOwners(api.DefaultGroup)[api.DefaultGroup]
		standby = l.others(owner)[0]
		l.runIn(owner.ns, "sh", "-ec", c.breaks)
		l.runIn(standby.ns, "sh", "-ec", c.breaks)
		l.keepsVIPs(owner)
		standby.paste(f.Remedy)
		owner.paste(f.Remedy)
		owner.awaitCheck()
	}
}

// reach tries an echo on port 80, and only a handshake elsewhere.
func reach(to netip.AddrPort) error {
	if to.Port() == 80 {
		return request(to, attemptTime)
	}
	conn, err := net.DialTimeout("tcp", to.String(), attemptTime)
	if err != nil {
		return err
	}
	return conn.Close()
}

// TestNeedOfLoad fills the conntrack table of the standby, and then that of the owner.
func TestNeedOfLoad(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	l := newLab(t, aPair, sourceNAT, slowly)
	l.ports = []uint16{80}
	owner := l.startWith(natPortTable)
	standby := l.others(owner)[0]
	l.awaitOwners(api.DefaultGroup)

	const limit = 2000
	fill := func(n *node) {
		l.limitConntrack(limit)
		l.net().Do(n.ns, func() error {
			conn, err := net.ListenUDP("udp4", nil)
			if err != nil {
				return err
			}
			defer conn.Close()
			for port := range uint16(limit * 93 / 100) {
				if _, err := conn.WriteToUDPAddrPort(nil, netip.AddrPortFrom(natAddress(0, 61), 30_000+port)); err != nil {
					return err
				}
			}
			return nil
		})
	}

	fill(standby)
	f := standby.awaitSeverity("conntrack-full", api.Attention)
	l.await("an ineligible standby", func() error {
		s, err := owner.status()
		return unless(err == nil && slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return !n.Eligible }), "%v", err)
	})
	owner.says(1, "conntrack", "status", "--check")
	owner.says(1, "conntrack", "transfer", standby.name)
	l.run("busybox", "nsenter", "-t", "1", "-n", "sh", "-ec", remedyCommand.FindString(f.Remedy)) // only the first namespace may
	owner.awaitCheck()

	l.net().Do(standby.ns, func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) })
	fill(owner)
	owner.awaitSeverity("conntrack-full", api.Note) // its kernel evicts such entries for new clients
	l.awaitTranslated()
	l.keepsVIPs(owner)
}

// TestNeedsOfHooks lets the hooks supply the forwarding, and then fail to.
func TestNeedsOfHooks(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	broken := filepath.Join(t.TempDir(), "broken")
	hooks := fmt.Sprintf("{active: [/bin/sh, -c, 'if test -e %s; then echo failed >>%[1]s; else sleep 5; echo 1 >%s; fi'], standby: [/bin/sh, -c, 'echo 0 >%[2]s']}", broken, "/proc/sys/net/ipv4/ip_forward")
	l := newNeedsLab(t, withChecker, withKey("hooks", hooks))
	for _, n := range l.nodes {
		n.checker()
	}
	owner := l.startWith(needsTable)
	standby := l.others(owner)[0]

	standby.awaitSeverity("no-forwarding", api.Note)
	owner.awaitCheck()
	l.awaitOwners(api.DefaultGroup)
	owner.mustHA("transfer", standby.name)
	owner, standby = standby, owner
	l.keepsVIPs(owner)
	l.awaitTranslated()

	// Each director's hook gets one chance. The faults alone do not show that, because the former owner's outlasts the move.
	must(t, os.WriteFile(broken, nil, 0o644))
	eachFailedOnce := func() error {
		text, err := os.ReadFile(broken)
		must(t, err)
		failures := strings.Count(string(text), "failed")
		return unless(failures == len(l.nodes), "the hooks have failed %d times", failures)
	}
	l.net().Sysctl(owner.ns, "net.ipv4.ip_forward=0")
	l.await("failed hook on both directors", eachFailedOnce)
	l.await("fault on both directors", func() error {
		for _, n := range l.nodes {
			if f := n.faultOf("no-forwarding"); f == nil || f.Severity != api.Attention {
				return fmt.Errorf("%s: %+v", n.name, f)
			}
		}
		return nil
	})
	l.keepsVIPs(l.awaitLeader())
	must(t, eachFailedOnce())
}

// TestNeedsOfWorkingSetUps has tables that work without ip_forward, and a VIP on a tunnel that does not survive a move.
func TestNeedsOfWorkingSetUps(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	l := newLab(t, aPair, sourceNAT, slowly, withKey("vip.networks", "{routed: lo, tunnel: tunl0}"), withKey("vip.allow", "[10.9.0.0/24, 192.0.2.0/24]"))
	l.ports = nil
	l.run("modprobe", "ipip")
	for _, n := range l.nodes {
		l.runIn(n.ns, "sh", "-ec", "ip link set tunl0 up; sysctl -w net.ipv4.ip_forward=0 net.ipv6.conf.all.forwarding=0")
	}

	owner := l.startWith(`
vips: [10.9.0.100, {address: 192.0.2.1, network: routed}]
services:
  - {service: "tcp://10.9.0.100:80", destinations: [{address: 10.9.0.11, forward: masq}, {address: 10.9.0.12, forward: masq}]}
  - {service: "tcp://10.9.0.100:81", destinations: [10.9.0.21, {address: 10.9.0.22, forward: tunnel}]}
  - {service: "udp://10.9.0.100:514", ` + natServers + `}
  - {service: "fwmark://7", destinations: [10.9.0.21]}
`)
	owner.awaitSeverity("no-mark", api.Note)
	owner.awaitSeverity("no-forwarding", api.Note)
	l.keepsVIPs(owner)
	owner.says(0, "", "status", "--check")

	owner.says(0, "on d1, d2, tcp://10.9.0.100:82: masq needs net.ipv4.ip_forward", "service", "add", "tcp://10.9.0.100:82", "--server", "10.9.0.21", "--forward", "masq")
	owner.awaitSeverity("no-forwarding", api.Attention)
	for _, n := range l.nodes {
		l.net().Sysctl(n.ns, "net.ipv4.conf.eth0.forwarding=1")
	}
	owner.awaitCheck()

	owner.says(0, "tunl0 cannot announce it", "vip", "add", "10.9.0.105", "--network", "tunnel")
	owner.awaitSeverity("vip-unannounced", api.Attention)
	l.keepsVIPs(owner)
}

// TestNeedsInDoubt has lacks that cost no client: a mark for each director, and masq for a mark or to drained servers.
func TestNeedsInDoubt(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	l := newLab(t, aPair, sourceNAT, slowly)
	l.ports = nil
	for i, n := range l.nodes {
		l.net().Sysctl(n.ns, "net.ipv4.ip_forward=0")
		l.runIn(n.ns, "nft", fmt.Sprintf(markRule, 1+i))
	}

	owner := l.startWith(`
vips: [10.9.0.100, 10.9.0.101]
services:
  - {service: "fwmark://1", destinations: [{address: "10.9.0.21:514", forward: masq}]}
  - {service: "fwmark://2", destinations: [{address: "10.9.0.21:514", forward: masq}]}
  - {service: "tcp://10.9.0.100:80", destinations: [{address: 10.9.0.11, forward: masq}]}
`)
	for _, n := range l.nodes {
		n.awaitSeverity("no-mark", api.Note)
		n.awaitSeverity("no-forwarding", api.Note)
	}
	l.keepsVIPs(owner)
	owner.says(0, "", "status", "--check")

	owner.says(0, "masq needs net.ipv4.ip_forward", "server", "add", "tcp://10.9.0.100:80", "10.9.0.22", "--forward", "masq")
	owner.awaitSeverity("no-forwarding", api.Attention)
	owner.mustHA("server", "drain", "10.9.0.22")
	for _, n := range l.nodes {
		n.awaitSeverity("no-forwarding", api.Note)
	}

	standby := l.others(l.awaitLeader())[0]
	l.net().Sysctl(l.others(standby)[0].ns, "net.ipv4.ip_forward=1")
	standby.awaitSeverity("no-forwarding", api.Attention)
}
