package e2e_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// awaitIsolated waits until the status of n has vip-isolated for exactly these directors, as more than a note.
func (n *node) awaitIsolated(want ...string) {
	n.lab.t.Helper()
	n.lab.await(fmt.Sprintf("vip-isolated for %v", want), func() error {
		s, err := n.status()
		var got []string
		for _, one := range s.Nodes {
			if slices.ContainsFunc(one.Faults, func(f api.Fault) bool { return f.Code == "vip-isolated" && f.Severity != api.Note }) {
				got = append(got, one.Name)
			}
		}
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("%v have it", got)
		}
		return err
	})
}

// awaitContact waits until each node has exchanged frames with all others. Only a network that has worked can be lost.
func (l *lab) awaitContact() {
	l.t.Helper()
	for _, n := range l.nodes {
		l.await("contact of "+n.name+" with all others", func() error {
			if stored, err := os.ReadFile(filepath.Join(n.dir, "networks.json")); strings.Count(string(stored), `"node"`) != len(l.nodes)-1 {
				return errors.Join(err, errors.New("stored: "+string(stored)))
			}
			return nil
		})
	}
}

// TestOwnerLosesTheNetworkOfTheVIPs takes the owner's port out of the clients' network, which has no gateway. The carrier
// stays, and the cluster has a network of its own.
func TestOwnerLosesTheNetworkOfTheVIPs(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	const vip = "10.8.0.100"
	l := newLab(t, threeNodes, withoutServices, slowly, withKey("vip.interface", "eth1"))
	front, client := l.bridge+"f", l.prefix+"c"
	l.net().AddSegment(front)
	l.namespace(client)
	l.link(front, client, "eth0", "10.8.0.60/24")
	for i, n := range l.nodes {
		l.link(front, n.ns, "eth1", fmt.Sprintf("10.8.0.%d/24", 11+i))
		l.serve(n.ns)
	}
	l.startAll()
	l.awaitLeader().mustApply(tableOfVIPs(vip), "apply", "-f", "-")
	l.awaitEcho(client, vip)
	l.awaitContact()

	owner := l.awaitLeader()
	other := l.others(owner)[0]
	l.runIn(l.net().Switch(), "ip", "link", "set", owner.ns+"eth1", "nomaster")
	l.awaitEcho(client, vip)
	other.awaitIsolated(owner.name)
	l.await("a failed check that names the interface", func() error {
		out, code := other.ha("status", "--check")
		return unless(code != 0 && strings.Contains(out, "is heard on eth1"), "status --check exits with %d:\n%s", code, out)
	})

	owner.kill(syscall.SIGKILL)
	owner.start()
	owner.awaitIsolated(owner.name)

	l.runIn(l.net().Switch(), "ip", "link", "set", owner.ns+"eth1", "master", front)
	owner.awaitIsolated()
	l.awaitEligible(owner, "")
	l.awaitEcho(client, vip)
}

// awaitStored waits until what n has heard on its VIP interfaces includes that text.
func (n *node) awaitStored(text string) {
	n.lab.t.Helper()
	n.lab.await(text+" in networks.json of "+n.name, func() error {
		stored, err := os.ReadFile(filepath.Join(n.dir, "networks.json"))
		return unless(strings.Contains(string(stored), text), "%s, %v", stored, err)
	})
}

// TestIsolationFollowsTheTable has a pair whose eth1 has only the VIP, which brings the default route. eth2 has no VIP.
func TestIsolationFollowsTheTable(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	const vip = "192.0.2.5"
	l := newLab(t, barePair, withoutServices, slowly, echoing,
		withKey("vip.interface", "eth1"), withKey("vip.networks", "{dmz: eth2}"), withKey("vip.allow", "[192.0.2.0/29]"))
	front, dmz, router := l.bridge+"f", l.bridge+"z", l.prefix+"r"
	l.net().AddSegment(front)
	l.net().AddSegment(dmz)
	l.namespace(router)
	l.link(front, router, "eth1", "192.0.2.1/29")
	l.link(dmz, router, "eth2", "10.7.0.1/24")
	for i, n := range l.nodes {
		l.link(front, n.ns, "eth1")
		l.link(dmz, n.ns, "eth2", fmt.Sprintf("10.7.0.%d/24", 11+i))
		l.runIn(n.ns, "ip", "route", "add", "default", "via", "10.7.0.1", "metric", "200")
		n.config += fmt.Sprintf("track: [{file: %s.works}]\n", n.dir)
		n.mark("works", true)
	}
	cut := func(ns, device string) { l.runIn(l.net().Switch(), "ip", "link", "set", ns+device, "nomaster") }
	awaitService := func(n *node) {
		t.Helper()
		l.await(n.name+" serving without an outage", func() error {
			s, err := n.status()
			outage := slices.ContainsFunc(s.Faults, func(f api.Fault) bool { return f.Severity == api.Outage })
			return unless(s.Serving != nil && s.Serving.Node == n.name && !outage, "%+v, %+v, %v", s.Serving, s.Faults, err)
		})
		l.awaitEcho(router, vip)
	}
	l.startAll()
	l.awaitLeader().mustApply("{services: [], vips: [{address: "+vip+"/29, routes: [{to: default, via: 192.0.2.1}]}]}", "apply", "-f", "-")
	l.awaitEcho(router, vip)
	for _, n := range l.nodes {
		n.awaitStored(`"10.7.0.1"`)
		n.awaitStored(`"link":"eth1"`)
	}

	first := l.awaitLeader()
	second := l.others(first)[0]
	cut(second.ns, "eth2")
	second.awaitStored(`"silence"`)
	first.mark("works", false)
	awaitService(second)
	second.awaitIsolated()

	cut(router, "eth2") // only the gateway of the table is left to tell who is cut off
	first.mark("works", true)
	l.awaitEligible(first, "")
	second.awaitStored(`"192.0.2.1"`)
	cut(second.ns, "eth1")
	awaitService(first)
	first.awaitIsolated(second.name)
}
