package e2e_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestDrainedServerLeaves(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	l := newLab(t, threeNodes, sourceNAT, slowly)
	l.startWith(nameLeaver(natTable))
	l.checkDeadline()
	l.checkDeadUDPServer()
	l.checkRampAfterUndrain()
}

func TestDrainedServerLeavesInGroups(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	l := newLab(t, threeNodes, sourceNAT, ownedGroups, slowly)
	l.startWith(nameLeaver(natTable))
	l.checkDeadline()
	l.checkDeadUDPServer()
	l.checkRampAfterUndrain()
}

// checkDeadline loses the leader between a drain and its deadline, while a command waits for the drain's end.
func (l *lab) checkDeadline() {
	const deadline = 20 * time.Second
	leader := l.awaitLeader()
	survivors := l.others(leader)
	asked := survivors[0]
	flows := l.openLeavingFlows()
	began := time.Now()
	asked.mustHA("destination", "drain", "leaver", "--deadline", deadline.String())
	l.awaitLeaver(leaverLeaves, l.nodes...)
	awaitDrained := asked.startDrainWait("leaver", "--deadline", "1h")

	boot := l.cutPower(leader, flows.all())
	flows.mustBeSpared("before the deadline")
	l.awaitLeaver(leaverIsOut, survivors...)
	if took := time.Since(began); took < deadline || took > deadline+5*time.Second {
		l.fail("the leaver is out after %v, want %v", took, deadline)
	}
	awaitDrained()
	flows.mustHaveLeft("after the deadline")

	boot()
	l.awaitLeaver(leaverIsOut, l.nodes...)
	l.awaitWhole()
	asked.mustHA("destination", "undrain", "leaver")
	l.awaitLeaver(leaverServes, l.nodes...)
}

// startDrainWait returns when the command has counted connections. Its timeout is longer than the patience of
// awaitSuccess, so a request to a lost host must not get all of it.
func (n *node) startDrainWait(args ...string) (awaitSuccess func()) {
	l := n.lab
	args = append([]string{"destination", "drain", "--wait", "--timeout", "10m", "--api", "unix://" + n.socket}, args...)
	log := n.dir + ".drain"
	command := l.net().Start(n.ns, exec.Command(n.binary(), args...), log)
	l.await("count of connections", func() error {
		out := fileText(l.t, log)
		return unless(strings.Contains(out, "open connections"), "%s", out)
	})
	return func() {
		l.await("success of drain --wait", func() error {
			return unless(command.Ended() && command.ProcessState.Success(), "%s", fileText(l.t, log))
		})
	}
}

// checkDeadUDPServer lets the leaver fail its check, but go on answering, as in a graceful shutdown. It has a drain on
// port 80, and on port 82 weight 0 for IPv4 and a deletion for IPv6. Port 7005 has a drain, but carries TCP too.
func (l *lab) checkDeadUDPServer() {
	const grace = 30 * time.Second
	table := func(weighted, deleted string) string {
		return withServiceKeys("scheduler: rr, checks: [side]", `
checks: {side: {tcp: {}, port: 90, interval: 2s, fall: 1}}
services:
  - {service: "udp://10.9.0.100:80", snat: auto, `+nameLeaver(natServers)+`}
  - {service: "udp://[2001:db8::100]:80", snat: auto, `+nameLeaver(natServers6)+`}
  - {service: "udp://10.9.0.100:82", snat: [10.9.0.101], `+weighted+`}
  - {service: "udp://[2001:db8::100]:82", snat: ["2001:db8::101"], delete_delay: 1h, `+deleted+`}
  - {service: "tcp+udp://10.9.0.100:7005", snat: [10.9.0.101], `+nameLeaver(natServers)+`}
  - {service: "tcp+udp://[2001:db8::100]:7005", snat: ["2001:db8::101"], `+nameLeaver(natServers6)+`}
`)
	}
	checked := l.serveOn(l.natServers[0], "90")
	l.serveOn(l.natServers[1], "90")
	l.edit(table(natServers, natServers6))
	l.awaitAllPassed()
	flows := l.openMovable()
	l.edit(table(strings.Replace(natServers, "masq", "masq, weight: 0", 1), deleteLeaver(natServers6)))
	for _, service := range []string{"udp://10.9.0.100:80", "udp://[2001:db8::100]:80", "tcp+udp://10.9.0.100:7005", "tcp+udp://[2001:db8::100]:7005"} {
		l.nodes[0].mustHA("destination", "drain", "leaver", "--service", service)
	}
	l.awaitLeaver(leaverLeaves, l.nodes...)

	checked.kill()
	time.Sleep(grace - time.Second)
	l.mustReachLeaver("before 30 s of failure", flows, len(l.targets()))
	l.awaitLeaver("0 0", l.nodes...)
	spendOneDatagram(flows)
	withTCP := slices.IndexFunc(flows, func(f session) bool { return f.To.Port() == 7005 })
	l.mustReachLeaver("only UDP, after 30 s", flows[:withTCP], 0)
	l.mustReachLeaver("TCP and UDP, after 30 s", flows[withTCP:], 2)
}

// awaitAllPassed waits until the leader has seen each server pass its check.
func (l *lab) awaitAllPassed() {
	l.t.Helper()
	leader := l.awaitLeader()
	view, err := leader.client().Table(l.t.Context(), false)
	must(l.t, err)
	for service := range view.Table.Services() {
		l.awaitPassedIn(leader, service.Key, len(service.Destinations))
	}
}

// checkRampAfterUndrain lets an idle server return beside a busy one. With its whole weight, wlc would give it all new sessions.
func (l *lab) checkRampAfterUndrain() {
	l.edit(`services: [{service: "tcp://10.9.0.100:80", scheduler: wlc, snat: auto, checks: [tcp], health: {slow_start: 100s}, ` + natServers + "}]\n")
	l.awaitAllPassed()
	mustGet := func(when string, of, least, most int) {
		got := 0
		for range of {
			if l.mustOpen(&netlab.Conn{To: l.targets()[0]}).Far().Server == l.natServers[0] {
				got++
			}
		}
		if got < least || got > most {
			l.fail("%s: the server has got %d of %d new sessions, want %d to %d", when, got, of, least, most)
		}
	}
	leader := l.awaitLeader()
	leader.mustHA("destination", "drain", "10.9.0.21")
	mustGet("during the drain", 40, 0, 0)
	leader.mustHA("destination", "undrain", "10.9.0.21")
	mustGet("after the drain", 20, 1, 10)

	// The weight rises from 1 to 10. From the second step on, a ramp that begins again differs from one that continues.
	heir := l.others(leader)[0]
	l.awaitLeaver("2", heir)
	heir.mustHA("transfer", heir.name)
	var next string
	l.await("next step of the ramp", func() error {
		next = heir.leaverWeights()
		return unless(next != "2", "the weight stays")
	})
	if next != "3" {
		l.fail("after the transfer, the weight has gone from 2 to %s, want 3", next)
	}
	mustGet("after the transfer", 30, 1, 20)
}
