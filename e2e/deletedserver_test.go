package e2e_test

import (
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestDeletedServerLeaves(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	l := newLab(t, aPair, sourceNAT, ownedGroups, slowly)
	l.startWith(natTable)
	l.checkDeleteDelay()
	l.checkDeletionWarns()
	l.checkClientsStopApply()
}

func TestDeletedServerLeavesAfterAFailover(t *testing.T) {
	// In make test-all, TestDeletedServerLeaves has the delay, and TestDrainedServerLeaves a countdown through a failover.
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	l := newLab(t, threeNodes, sourceNAT, slowly)
	table := withServiceKeys("delete_delay: 30s", natTable)
	leader := l.startWith(table)
	flows := l.openLeavingFlows()
	l.edit(deleteLeaver(table))
	l.cutPower(leader, flows.all())
	flows.mustBeSpared("after the failover")
	l.awaitLeaver(leaverIsOut, l.others(leader)...)
	flows.mustHaveLeft("after the delay")
}

// checkDeleteDelay deletes the leaver by a file, a rollback and a command. Its flows last until a deadline ends the delay.
func (l *lab) checkDeleteDelay() {
	table := withServiceKeys("delete_delay: 1h", natTable)
	d1, d2 := l.nodes[0], l.nodes[1]
	l.edit(table)
	flows := l.openLeavingFlows()
	if out := l.edit(deleteLeaver(table)); strings.Contains(out, "breaks") {
		l.t.Errorf("a deletion with a delay warns:\n%s", out)
	}
	l.awaitLeaver(leaverLeaves, l.nodes...)
	flows.mustBeSpared("after the deletion")
	d2.says(0, "10.9.0.21", "destination", "drained")

	// This director must learn both the deleted server and its flows from the other.
	d2.kill(syscall.SIGTERM)
	d2.forgetFlows()
	d2.start()
	l.awaitLeaver(leaverLeaves, d2)
	for _, group := range l.groups {
		if l.awaitOwners(l.groups...)[group] != d2 {
			d2.mustHA("transfer", d2.name, "--group", group)
		}
	}
	flows.mustBeSpared("on the restarted director")

	l.edit(table)
	l.awaitLeaver(leaverServes, l.nodes...)
	if out := d1.mustHA("destination", "drained"); strings.Contains(out, "10.9.0.21") {
		l.t.Errorf("a server that has returned is still listed:\n%s", out)
	}
	d1.mustHA("rollback")
	l.awaitLeaver(leaverLeaves, l.nodes...)
	d1.mustHA("destination", "add", webService, "10.9.0.21", "--forward", "masq")
	d1.mustHA("destination", "delete", webService, "10.9.0.21", "--wait", "all")
	flows.mustBeSpared("after a rollback and a command")

	for family := range 2 {
		d1.mustHA("destination", "drain", natAddress(family, 21).String(), "--deadline", "0")
	}
	l.awaitLeaver(leaverIsOut, l.nodes...)
	flows.mustHaveLeft("after the deadline")
}

// forgetFlows empties the kernel of a stopped director, as a reboot does.
func (n *node) forgetFlows() {
	l := n.lab
	l.net().Sysctl(n.ns, "net.ipv4.vs.expire_nodest_conn=1")
	n.ipvsadm("-C")
	l.await("empty kernel on "+n.name, func() error {
		entries := n.ipvsadm("-Lnc")
		return unless(!strings.Contains(entries, "ESTABLISHED"), "%s", entries)
	})
	l.net().Sysctl(n.ns, "net.ipv4.vs.expire_nodest_conn=0")
	l.runIn(n.ns, "nft", "flush", "ruleset")
	l.net().Do(n.ns, func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) })
}

// checkDeletionWarns compares the number in the warning with the sessions that break.
func (l *lab) checkDeletionWarns() {
	const (
		address  = "10.9.0.100:82"
		service  = "tcp://" + address
		table    = `services: [{service: "` + service + `", snat: [10.9.0.101], destinations: [%s]}]` + "\n"
		sessions = 7
	)
	without := l.write("without.yaml", fmt.Sprintf(table, "")+l.groupKeys)
	standby := l.others(l.awaitOwners(l.groups...)[l.groups[0]])[0]
	warning := fmt.Sprintf("breaks %d open connections", sessions)
	for _, deletion := range [][]string{{"apply", "-f", without, "--allow-deletes", "1"}, {"destination", "delete", service, "10.9.0.22"}} {
		l.edit(fmt.Sprintf(table, "10.9.0.22"))
		var held []session
		for range sessions {
			held = append(held, l.mustOpen(&netlab.Conn{To: netip.MustParseAddrPort(address)}))
		}
		standby.says(0, warning, "plan", "-f", without)
		standby.says(0, `"breaks-connections"`, "plan", "-f", without, "-o", "json")
		l.mustWork("after the plan", held)
		standby.says(0, warning, deletion...)
		if lost, _ := netlab.Lost(held, deadAfter); len(lost) != sessions {
			l.t.Errorf("%v has broken %d of %d sessions", deletion, len(lost), sessions)
		}
	}
}
