package e2e_test

// These tests follow the notes of the import that decide which director has a VIP. They need no IPVS.

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func (s *importedSite) awaitStatus(what string, holds func(api.Status) bool) {
	s.t.Helper()
	s.await(what, func() error {
		status, err := s.nodes[0].status()
		return unless(err == nil && holds(status), "%+v, %v", status, err)
	})
}

func TestImportNoteOfAPrimary(t *testing.T) {
	l := newVIPLab(t)
	s := l.importing(tracking(l.writeScript("check", `test -e "$own"`)) + pairInstance("10.9.0.100", "track_script {;check;}"))
	s.serveOnDirectors(80)

	for _, config := range s.configs {
		overlay(firstOf(config, "track"), s.parse(s.quote(`add (primary: true) to the entry in track`)))
	}

	s.launch()
	for _, n := range slices.Concat(s.nodes, s.nodes[:1]) {
		s.awaitStatus("the lack of a primary", func(status api.Status) bool {
			return slices.ContainsFunc(status.Faults, func(f api.Fault) bool { return f.Code == "no-primary" })
		})
		s.await("no answer from a replica", func() error {
			err := netlab.Enter(s.near, func() error { return request(s.target, patience/60) })
			return unless(err != nil, "a replica answers")
		})

		promotion := s.write("check."+n.address, "")
		s.awaitClients("after the promotion of "+n.name, n.ns)
		must(t, os.Remove(promotion))
	}
}

// TestImportNoteOfWeights fails the check with a weight on the standby, and then the one without a weight on the owner, and on both.
func TestImportNoteOfWeights(t *testing.T) {
	const check = `test ! -e "$own"`
	l := newVIPLab(t)
	weighted := strings.NewReplacer("vrrp_script check", "vrrp_script minor", "interval", "weight -20;interval").Replace(tracking(l.writeScript("minor", check)))
	s := l.importing(weighted + tracking(l.writeScript("major", check)) + pairInstance("10.9.0.100", "track_script {;minor;check;}"))
	s.serveOnDirectors(80)

	s.launch()
	owner := s.awaitHealthy()
	standby := s.otherDirector(owner)
	minor := s.write("minor."+standby.address, "")
	s.awaitStatus("the failure on the standby", func(status api.Status) bool {
		return slices.ContainsFunc(status.Nodes, func(n api.NodeStatus) bool {
			return slices.ContainsFunc(n.Track, func(t api.Tracked) bool { return t.State == api.TrackedFailing })
		})
	})

	major := s.write("major."+owner.address, "")
	s.awaitClients("after the worse failure of the owner", standby.ns)

	everywhere := s.write("major."+standby.address, "")
	s.awaitStatus("an outage with its remedy", func(status api.Status) bool {
		return slices.ContainsFunc(status.Faults, func(f api.Fault) bool {
			return f.Severity == api.Outage && strings.Contains(f.Message, "a required check") && strings.Contains(f.Remedy, "remove required: true")
		})
	})
	s.await("no answer while the script fails everywhere", func() error {
		err := netlab.Enter(s.near, func() error { return request(s.target, patience/60) })
		return unless(err != nil, "a director answers")
	})

	must(t, os.Remove(everywhere))
	s.awaitClients("after the repair", standby.ns)

	must(t, os.Remove(minor))
	must(t, os.Remove(major))
	s.awaitStatus("the end of both failures", func(status api.Status) bool {
		return !slices.ContainsFunc(status.Nodes, func(n api.NodeStatus) bool {
			return slices.ContainsFunc(n.Track, func(t api.Tracked) bool { return t.State != api.TrackedPassing })
		})
	})
	s.tryMoves()
}

func TestImportNoteOfAFileThatAttracts(t *testing.T) {
	s := newVIPLab(t).importing("track_file f {;file /run/f;weight 10;};" + pairInstance("10.9.0.100", "track_file {;f;}"))
	s.serveOnDirectors(80)

	for i, number := range []string{"1", "0"} {
		entry := firstOf(s.configs[i], "track")
		entry["file"] = s.write("f."+s.nodes[i].name, number) // the hosts of a lab share their files
		overlay(entry, s.parse(s.quote(`If the file holds 1 on the host that should have them, write (min: 1)`)))
	}

	s.launch()
	s.awaitClients("at the start", s.nodes[0].ns)

	s.write("f.d2", "1")
	s.write("f.d1", "0")
	s.awaitClients("after the change of the numbers", s.nodes[1].ns)
}

// TestImportNoteOfFailback restarts the preferred director of all VIPs, or that of a group.
func TestImportNoteOfFailback(t *testing.T) {
	restart := func(s *importedSite) {
		preferred, other := s.nodes[0], s.nodes[1]
		s.awaitClients("at the start", preferred.ns)

		preferred.kill(syscall.SIGTERM)
		s.awaitClients("without the preferred director", other.ns)

		preferred.start()
		s.awaitClients("after its return", preferred.ns)
	}

	t.Run("cluster", func(t *testing.T) {
		s := newVIPLab(t).importing(pairInstance("10.9.0.100", "priority 150"))
		s.serveOnDirectors(80)
		s.addToDirectors("cluster: {" + s.quote(`add (failback: \w+) to cluster`) + "}")

		s.launch()
		s.nodes[0].mustHA("prefer", s.nodes[0].name, s.quote(`run on this host: ipvs-ha prefer \$\(hostname\) (\d+)`))
		restart(s)
	})

	t.Run("group", func(t *testing.T) {
		l := newVIPLab(t)
		second := strings.NewReplacer("VI_1", "VI_2", "51", "52").Replace(pairInstance("10.9.0.101", ""))
		s := l.importing(tracking(l.writeScript("check", "true")) + pairInstance("10.9.0.100", "track_script {;check;};preempt_delay 3") + second)
		s.serveOnDirectors(80)

		keys := s.quote(`For the group vi_1 to move back to it, add (prefer: \[THAT-HOST\] and failback: \w+)`)
		keys = strings.NewReplacer("THAT-HOST", s.nodes[0].name, " and", ",").Replace(keys)
		overlay(s.table, s.parse("groups: {vi_1: {"+keys+"}}"))

		s.launch()
		restart(s)
	})
}

func TestImportNoteOfPartedInstances(t *testing.T) {
	second := strings.NewReplacer("VI_1", "VI_2", "51", "52").Replace(pairInstance("10.9.0.101", ""))
	s := newVIPLab(t).importing(pairInstance("10.9.0.100", "") + second)
	s.serveOnDirectors(80)

	s.note(`To part them, give each a group`)
	overlay(s.table, s.parse("{vips: [], groups: {a: {vips: [10.9.0.100]}, b: {vips: [10.9.0.101]}}}"))

	s.launch()
	for i, group := range []string{"a", "b"} {
		s.group = group
		s.awaitHealthy()
		s.nodes[0].mustHA("transfer", s.nodes[i].name, "--group", group)
	}

	s.awaitClients("in the first group", s.nodes[0].ns)
	s.target = netip.MustParseAddrPort("10.9.0.101:80")
	s.tryMoves()
}

// TestImportNoteOfACloud has a VIP that only the fake provider of the cloud tests can bring to a director.
func TestImportNoteOfACloud(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	instance := strings.Replace(multicastInstance, "10.9.0.100;};", cloudVIP+`;};notify_master "/usr/bin/hcloud floating-ip assign 1 2";`, 1)
	s := newLab(t, withDirectors(2), inCloud(""), withoutServices).importing(instance)

	s.note(`give that job to vip.attach, which verifies and repeats it, and use a witness`)
	for i, n := range s.nodes[:2] {
		delete(s.configs[i], "hooks")
		overlay(s.configs[i], s.parse(fmt.Sprintf("vip: {attach: %s}", n.keys["vip.attach"])))
	}

	s.launch()
	first := s.awaitHealthy()
	second := s.otherDirector(first)
	awaitServing := func(n *node) {
		s.await("the address at "+n.name, func() error { return unless(s.attachedTo() == n, "%s", s.record("requests")) })
		s.awaitEcho(s.router, cloudVIP)
	}
	awaitServing(first)

	first.mustHA("transfer", second.name)
	awaitServing(second)

	s.awaitHealthy()
	s.runIn(s.router, "ip", "link", "set", second.name, "down")
	awaitServing(first)
}
