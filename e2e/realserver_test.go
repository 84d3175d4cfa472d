package e2e_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// ownServersTable has services whose only real servers are the directors d1 and d2.
const ownServersTable = `
services:
  - service: tcp://10.9.0.100:80
    scheduler: rr
    destinations: [{address: "10.9.0.11:80", forward: droute}, {address: "10.9.0.12:80", forward: droute}]
  - service: tcp://[fd09::100]:80
    scheduler: rr
    destinations: [{address: "[fd09::11]:80", forward: droute}, {address: "[fd09::12]:80", forward: droute}]
  - service: tcp://10.9.0.101:80
    scheduler: rr
    destinations: [{address: "10.9.0.11:80", forward: masq}, {address: "10.9.0.12:80", forward: masq}]
  - service: tcp://10.9.0.102:80
    scheduler: rr
    destinations: [{address: "10.9.0.11:80", forward: tunnel}, {address: "10.9.0.12:80", forward: tunnel}]
  - service: tcp://[fd09::102]:80
    scheduler: rr
    destinations: [{address: "[fd09::11]:80", forward: tunnel}, {address: "[fd09::12]:80", forward: tunnel}]
`

// forwardedTwice counts the packets to a VIP that two directors have forwarded. The client sends
// them with a TTL of 64, and each director decrements it.
const forwardedTwice = `table inet twice {
	chain prerouting {
		type filter hook prerouting priority -400;
		ip daddr 10.9.0.100-10.9.0.102 ip ttl < 63 counter
		ip6 daddr {fd09::100, fd09::102} ip6 hoplimit < 63 counter
	}
}`

// masqueraded makes replies from a real server behind NAT return through the director.
const masqueraded = `table ip masqueraded {
	chain postrouting {
		type nat hook postrouting priority 100;
		ip daddr {10.9.0.11, 10.9.0.12} tcp dport 80 masquerade
	}
}`

// TestDirectorsAreRealServers kills the agent of the active director while clients connect to
// services whose only real servers are the two directors.
func TestDirectorsAreRealServers(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	l := newLab(t, named("d1", "d2", "w1"), slowly, withVIPs)
	directors := l.nodes[:2]
	for i, n := range directors {
		l.net().Address(n.ns, "eth0", fmt.Sprintf("fd09::%d/64", 11+i))
		for _, tunnel := range []string{"tunl0", "ip6tnl0"} {
			l.run("ip", "-n", n.ns, "link", "set", tunnel, "up")
		}
		l.net().Sysctl(n.ns, "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.tunl0.rp_filter=0")
		l.run("ip", "netns", "exec", n.ns, "nft", forwardedTwice)
		l.serve(n.ns)
	}
	client := l.prefix + "c2"
	l.host(client, "10.9.0.51")
	l.net().Address(client, "eth0", "fd09::51/64")
	l.startAll()
	l.awaitRoles().mustApply(ownServersTable, "apply", "-f", "-")
	l.probe = l.newProbeEvery(10*probeInterval, 1, "10.9.0.100", "eth0") // infrequently, to save processor time

	droute := []netip.AddrPort{netip.MustParseAddrPort("10.9.0.100:80"), netip.MustParseAddrPort("[fd09::100]:80")}
	tunnel := []netip.AddrPort{netip.MustParseAddrPort("10.9.0.102:80"), netip.MustParseAddrPort("[fd09::102]:80")}
	l.awaitBoth(client, append(tunnel, droute...)...)
	var held []session // with both real servers
	for i := range 8 {
		conn := l.open(client, droute[i/2%2].String())
		for range 3 { // the kernels synchronise connections with some packets
			must(t, conn.Ping(patience))
		}
		held = append(held, conn)
	}
	l.await("held connections that both kernels know", func() error {
		for _, n := range directors {
			known := n.ipvsadm("-Lnc")
			for _, conn := range held {
				if !strings.Contains(known, " "+conn.From.String()+" ") {
					return fmt.Errorf("%s does not know the one from %s:\n%s", n.name, conn.From.String(), known)
				}
			}
		}
		return nil
	})

	active := l.settle()
	l.onlyAnswers(client, active)
	began, requests := time.Now(), min(300*runs(t), 1000)
	again, err := l.ask(client, requests, func(i int) {
		if i == requests/3 {
			active.kill(syscall.SIGKILL)
		}
	}, droute...)
	t.Logf("%d of %d requests were repeated; they took %v", again, requests, time.Since(began).Round(time.Second))
	if err != nil {
		t.Error(err)
	}
	l.awaitOther(active)
	for i, conn := range held {
		if err := conn.Ping(patience); err != nil {
			t.Errorf("held connection %d: %v", i, err)
		}
	}
	l.awaitBoth(client, tunnel...)
	for _, n := range directors {
		if again, err := l.ask(n.ns, 4, nil, droute...); err != nil || again > 0 {
			t.Errorf("%s itself: %d of 4 requests were repeated, %v", n.name, again, err)
		}
		l.net().Sysctl(n.ns, "net.ipv4.vs.conntrack=1", "net.ipv4.ip_forward=1")
		l.run("ip", "netns", "exec", n.ns, "nft", masqueraded)
	}
	l.awaitBoth(client, netip.MustParseAddrPort("10.9.0.101:80"))
	successor := directors[0]
	if successor == active {
		successor = directors[1]
	}
	l.onlyAnswers(client, successor)
	for _, n := range directors {
		out := l.run("ip", "netns", "exec", n.ns, "nft", "list table inet twice")
		if strings.Count(out, "counter packets 0 ") != 2 {
			t.Errorf("%s got packets that were forwarded twice:\n%s", n.name, out)
		}
	}
	if _, overlap := l.probe.moves(); overlap > 0 {
		t.Errorf("%d packets were accepted by two directors", overlap)
	}
	if t.Failed() {
		l.logs()
		for _, n := range directors {
			t.Logf("%s:\n%s", n.name, l.run("ip", "netns", "exec", n.ns, "sh", "-c", "ip addr; nft list ruleset; ipvsadm -Ln; ipvsadm -Lnc | head -30"))
		}
	}
}

// awaitBoth waits until both real servers of each service answer at once. The scheduler chooses them
// in turn.
func (l *lab) awaitBoth(ns string, services ...netip.AddrPort) {
	l.t.Helper()
	for _, to := range services {
		l.await("answers of both real servers of "+to.String(), func() error {
			again, err := l.ask(ns, 6, nil, to)
			if err == nil && again > 0 {
				err = fmt.Errorf("%d of 6 requests were repeated", again)
			}
			return err
		})
	}
}

// ask sends requests from a host to the services in turn. Each may be retried once. before is
// called with the number of each request; nil: nothing is called.
func (l *lab) ask(ns string, count int, before func(int), to ...netip.AddrPort) (again int, err error) {
	const retransmitting = 4 * time.Second // the time for one request
	err = netlab.Enter(ns, func() error {
		for i := range count {
			if before != nil {
				before(i)
			}
			first := request(to[i%len(to)], retransmitting)
			if first == nil {
				continue
			}
			again++
			if err := request(to[i%len(to)], retransmitting); err != nil {
				return fmt.Errorf("request %d to %s: %w, after: %w", i, to[i%len(to)], err, first)
			}
		}
		return nil
	})
	return again, err
}

// onlyAnswers checks that the owner answers ARP requests and neighbour solicitations for the VIPs,
// and no other host does.
func (l *lab) onlyAnswers(ns string, owner *node) {
	l.t.Helper()
	mac := l.net().MAC(owner.ns, "eth0").String()
	l.await("answers of "+owner.name+" alone", func() error {
		out := strings.ToLower(l.run("ip", "netns", "exec", ns, "sh", "-c", "busybox arping -c 3 -I eth0 10.9.0.100 || true"))
		if replies := strings.Count(out, "reply from"); replies == 0 || replies != strings.Count(out, mac) {
			return errors.New(out)
		}
		l.run("ip", "-n", ns, "neigh", "flush", "dev", "eth0")
		l.run("ip", "netns", "exec", ns, "sh", "-c", "busybox ping -6 -c 1 -W 3 fd09::100 || true")
		out = l.run("ip", "-n", ns, "neigh", "show", "fd09::100")
		return unless(strings.Contains(out, mac), "%s", out)
	})
}
