package e2e_test

import (
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/lab/systemd"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// These are like the units of Debian 12's postgresql, postfix and openvpn.
const (
	groupingUnit = "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\nExecReload=/bin/true\n"
	sleepingUnit = "[Service]\nExecStart=/bin/sleep 9999\n"
)

// awaitUnit waits until the check of a unit passes on n, or with a cause until it fails with that.
func (n *node) awaitUnit(unit, cause string) {
	n.lab.t.Helper()
	n.lab.await("the check of "+unit+" on "+n.name+": "+cause, func() error {
		s, err := n.status()
		for _, own := range s.Nodes {
			i := slices.IndexFunc(own.Track, func(t api.Tracked) bool { return t.Name == unit })
			if own.Name == n.name && i >= 0 {
				t := own.Track[i]
				return unless((t.State == api.TrackedPassing) == (cause == "") && strings.Contains(t.Cause, cause), "%+v", t)
			}
		}
		return unless(false, "no such check: %v", err)
	})
}

func TestUnitThatOnlyGroupsOthers(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	c := newLab(t, barePair, owning(vipsOnly), slowly)
	c.mountCgroups()
	d1, d2 := c.nodes[0], c.nodes[1]
	managers := map[*node]manager{}
	for _, n := range c.nodes {
		m := n.startManager()
		managers[n] = m
		m.write("db.service", groupingUnit+"[Unit]\nWants=db@main.service db@second.service db@broken.service db@masked.service\n")
		m.write("db@.service", sleepingUnit+"[Unit]\nPartOf=db.service\n")
		m.write("db@broken.service", "[Service]\nExecStartPre=/bin/false\nExecStart=/bin/true\n[Unit]\nPartOf=db.service\n")
		must(t, os.Symlink("/dev/null", systemd.Dir(m.dir).UnitFile("db@masked.service")))
		m.write("vpn.service", groupingUnit)
		m.write("vpn@.service", sleepingUnit+"[Unit]\nPartOf=vpn.service\n")
		m.write("mail.service", groupingUnit+"[Unit]\nWants=mail@-.service\n")
		m.write("mail@.service", sleepingUnit+"[Unit]\nPartOf=mail.service\n")
		m.write("site.target", "[Unit]\nWants=mail.service job.service skipped.service\n")
		m.write("job.service", "[Service]\nType=oneshot\nExecStart=/bin/true\n")
		m.write("skipped.service", sleepingUnit+"[Unit]\nConditionPathExists=/nowhere\n")
		m.write("jobs.target", "[Unit]\nWants=job.service skipped.service\n")
		m.write("empty.target", "[Unit]\nDescription=a marker\n")
		m.systemctl("start db vpn site.target jobs.target empty.target")
		n.config += "track: [{unit: db}, {unit: vpn}, {unit: site.target}, {unit: jobs.target}, {unit: empty.target}]\n"
		n.configure()
	}
	c.start()
	d1.awaitCheck()
	d1.awaitAnswer(0, "although db@broken.service failed to start", "status")

	d1.awaitAnswer(0, "", "transfer", "d1")
	probe := c.newProbe("10.9.0.100")
	m := managers[d1]
	m.systemctl("kill --signal=KILL db@main")
	probe.awaitSeen(d2)

	// The death of a member outlasts the agent, although another member runs.
	d1.kill(syscall.SIGTERM)
	d1.start()
	d1.awaitUnit("db.service", "db@main.service was killed")

	for _, step := range []struct{ command, unit, cause string }{
		{"start db@main", "db.service", ""},
		{"stop db@second", "db.service", "db@second.service"},
		{"restart db", "db.service", ""},

		// A member that the unit does not start may come and go.
		{"start vpn@a vpn@b", "vpn.service", ""},
		{"kill --signal=KILL vpn@a", "vpn.service", "vpn@a.service was killed"},
		{"reset-failed vpn@a", "vpn.service", ""},
		{"stop vpn@b", "vpn.service", "no member of vpn.service runs"},
		{"start vpn@c", "vpn.service", ""},

		{"kill mail@-", "site.target", "mail@-.service"},
		{"start mail@-", "site.target", ""},
		{"daemon-reload", "site.target", ""},
	} {
		m.systemctl(step.command)
		d1.awaitUnit(step.unit, step.cause)
	}
	d1.awaitCheck()
}

// TestUnitThatGroupsOthersFollowsTheVIP has hooks that leave the grouping unit active on a standby.
func TestUnitThatGroupsOthersFollowsTheVIP(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	p := newUnitPair(t, groupingUnit+"[Unit]\nWants=app@main.service\n", startApp, "systemctl --user stop app@main")
	for _, m := range p.managers {
		m.write("app@.service", sleepingUnit+"[Unit]\nPartOf=app.service\n")
	}
	p.begin()
	p.d1.awaitCheck()

	p.managers[p.d1].systemctl("kill --signal=KILL app@main")
	p.awaitProgram(p.d2)
	p.d1.awaitAnswer(0, "", "hooks", "run")
	p.d1.awaitCheck()
	p.moveTo(p.d1)
}
