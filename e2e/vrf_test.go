package e2e_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const vrfService = `vips: [10.8.0.100, "2001:db8:8::100"]
checks: {up: {tcp: {}, network: front}}
services:
  - {service: "tcp://10.8.0.100:81", scheduler: rr, checks: [up], destinations: [{address: "10.8.0.21:81", forward: droute}]}
`

// TestVRFs runs a pair whose cluster addresses are on eth0 and whose VIPs are on eth1, with either or both in a VRF.
func TestVRFs(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	for name, members := range map[string]string{"cluster": "eth0", "VIPs": "eth1", "both": "eth0 eth1"} {
		t.Run(name, func(t *testing.T) {
			fullUnless(t, name == "both")
			l := newLab(t, barePair, withoutSyncKey, withKey("vip.interface", "eth1"), withKey("vip.networks", "{front: eth1}"))
			front, client, server := l.bridge+"v", l.prefix+"c", l.prefix+"r"
			l.net().AddSegment(front)
			l.namespace(client)
			l.link(front, client, "eth0", "10.8.0.60/24", "2001:db8:8::60/64")
			l.neverAskAgain(client, "eth0")
			l.namespace(server)
			l.link(front, server, "eth0", "10.8.0.21/24")
			l.net().Sysctl(server, "net.ipv4.conf.all.arp_ignore=1", "net.ipv4.conf.all.arp_announce=2")
			l.net().Address(server, "lo", "10.8.0.100/32")
			l.serveOn(server, "81")
			for i, n := range l.nodes {
				l.link(front, n.ns, "eth1")
				l.runIn(n.ns, "sh", "-ec", "ip link add blue up type vrf table 7; for i in "+members+"; do ip link set $i master blue; done")
				l.net().Address(n.ns, "eth1", fmt.Sprintf("10.8.0.%d/24", 11+i), fmt.Sprintf("2001:db8:8::%d/64", 11+i))
				l.net().Sysctl(n.ns, "net.ipv4.tcp_l3mdev_accept=1")
				l.serve(n.ns)
				if name != "cluster" { // IPVS routes by the main table
					l.runIn(n.ns, "ip", "route", "add", "10.8.0.21", "dev", "eth1")
				}
				if name != "VIPs" {
					n.refusesVRF()
					n.program = n.inVRF("blue")
				}
			}
			l.startWith(vrfService)
			l.awaitEcho(client, "10.8.0.100")
			kept := []session{l.open(client, "10.8.0.100:81")}
			check := func(when string) {
				t.Helper()
				l.awaitEcho(client, "10.8.0.100")
				l.awaitEcho(client, "2001:db8:8::100")
				if lost, why := dead(kept); len(lost) > 0 {
					t.Fatalf("%s: %v", when, why)
				}
			}
			awaitHealth := func() {
				t.Helper()
				l.await("a healthy pair", func() error {
					if out, code := l.owner().ha("status", "--check"); code != 0 {
						return errors.New(out)
					}
					out, _ := l.owner().ha("health")
					return unless(strings.Contains(out, ": 1 up"), "%s", out)
				})
			}
			awaitHealth()
			l.owner().mustHA("transfer", "--timeout", patience.String())
			check("after a transfer")
			awaitHealth()
			powerCut(l, l.owner())
			check("after the loss of a host")
		})
	}
}

// refusesVRF checks that the agent does not start outside the VRF of its address, and says why.
func (n *node) refusesVRF() {
	n.lab.t.Helper()
	n.start()
	err := n.awaitExit()
	if log, _ := os.ReadFile(n.dir + ".log"); err == nil || !strings.Contains(string(log), "ip vrf exec blue") {
		n.lab.t.Errorf("the agent has ended with %v:\n%s", err, log)
	}
}

// inVRF returns a program that runs the node's ipvs-ha in a VRF.
func (n *node) inVRF(name string) string {
	n.lab.t.Helper()
	script := fmt.Sprintf("#!/bin/sh\nexec ip vrf exec %s %s \"$@\"\n", name, n.binary())
	must(n.lab.t, os.WriteFile(n.dir+".sh", []byte(script), 0o700))
	return n.dir + ".sh"
}
