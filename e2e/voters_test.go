package e2e_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// awaitSeats waits until asked reports all nodes of the lab, the running ones as eligible, and five of these as the
// only voters. It returns the voters and the other running nodes.
func (l *lab) awaitSeats(asked *node) (voters, others []*node) {
	l.t.Helper()
	l.await("five voters", func() error {
		voters, others = nil, nil
		s, err := asked.status()
		if err != nil {
			return err
		}
		for _, m := range s.Nodes {
			switch n := l.node(m.Name); {
			case n == nil || n.cmd == nil && m.Voter || n.cmd != nil && !m.Eligible:
				return fmt.Errorf("%s: voter %t, obstacles %q", m.Name, m.Voter, m.Obstacles)
			case m.Voter:
				voters = append(voters, n)
			case n.cmd != nil && m.Raft != "non-voter":
				return fmt.Errorf("%s is a %s", m.Name, m.Raft)
			case n.cmd != nil:
				others = append(others, n)
			}
		}
		return unless(len(s.Nodes) == len(l.nodes) && len(voters) == 5, "%d voters among %d nodes", len(voters), len(s.Nodes))
	})
	return voters, others
}

var packetCount = regexp.MustCompile(`packets (\d+)`)

// leaseMessages returns how many lease messages a second the nodes receive together. No other datagrams go to the
// cluster port.
func (l *lab) leaseMessages(nodes []*node) (rate float64) {
	l.t.Helper()
	began := map[*node]time.Time{}
	for _, n := range nodes {
		began[n] = time.Now()
		l.runIn(n.ns, "nft", "add table ip count; add chain ip count in { type filter hook input priority 0; }; add rule ip count in udp dport 7400 counter")
	}
	time.Sleep(2 * time.Second) // the length of the measurement
	for _, n := range nodes {
		packets, err := strconv.Atoi(packetCount.FindStringSubmatch(l.runIn(n.ns, "nft", "list chain ip count in"))[1])
		must(l.t, err)
		rate += float64(packets) / time.Since(began[n]).Seconds()
		l.runIn(n.ns, "nft", "delete table ip count")
	}
	return rate
}

// TestSixteenDirectors grows a cluster from 5 to 16 directors, replaces a voter, and makes a non-voter active.
func TestSixteenDirectors(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	var names []string
	for i := range 16 {
		names = append(names, fmt.Sprintf("d%d", i+1))
	}
	l := newLab(t, named(names...), slowly, allowing("10.9.0.0/24, 192.0.2.0/24"))
	for i, n := range l.nodes {
		if i >= 3 {
			n.expect = 0
		}
	}
	five := l.part(l.nodes[:5]...)
	five.startAll()
	five.awaitSeats(l.nodes[0])
	l.part(l.nodes[5:]...).startAll()
	voters, others := l.awaitSeats(l.nodes[0])

	table := l.vipTable() + "groups: {edge: {vips: [192.0.2.6], everywhere: true}}\n"
	l.await("a plan", func() error { // a node refuses groups until it has heard from all members
		out, code := others[0].haInput(table, "plan", "-f", "-")
		return unless(code == 0, "%s", out)
	})
	others[0].mustApply(table, "apply", "-f", "-")
	l.await("the change on all nodes, and no fault", func() error {
		s, err := others[1].status()
		if err != nil {
			return err
		}
		for _, m := range s.Nodes {
			if m.AppliedRevision == 0 || m.AppliedRevision != s.Revision {
				return fmt.Errorf("%s has revision %d of %d", m.Name, m.AppliedRevision, s.Revision)
			}
			if len(m.Groups) != 1 || m.Groups[0].State != api.GroupServing {
				return fmt.Errorf("%s does not serve the group: %+v", m.Name, m.Groups)
			}
		}
		return unless(s.Serving != nil && !slices.ContainsFunc(s.Faults, func(f api.Fault) bool { return f.Severity != api.Note }), "serving: %+v, faults: %+v", s.Serving, s.Faults)
	})

	// Five nodes exchange a request and a grant with each of four followers, six times a lease. 16 voters would need
	// almost four times as many. A busy machine delays grants, so that the leader repeats some requests.
	const ofFive = 2 * 4 * 6 / 0.9 // the lease of unhurried, in seconds
	if spare := l.leaseMessages(others); spare > 0 {
		t.Errorf("the non-voters get %.1f lease messages a second", spare)
	}
	l.await("count of lease messages like that of five nodes", func() error {
		rate := l.leaseMessages(voters)
		text := fmt.Sprintf("%.0f lease messages a second; five nodes need %.0f", rate, ofFive)
		if t.Log(text); rate == 0 || rate > 1.5*ofFive {
			return errors.New(text)
		}
		return nil
	})

	p := l.newProbe("10.9.0.100")
	owner := p.awaitOwner(l, "nobody")
	lost := voters[slices.IndexFunc(voters, func(n *node) bool { return n.name != owner })]
	lost.kill(syscall.SIGKILL)
	began := time.Now()
	l.awaitSeats(others[0])
	t.Logf("%s was replaced after %s", lost.name, time.Since(began).Round(time.Second))
	l.await("an event", func() error {
		out, _ := others[0].ha("events")
		return unless(strings.Contains(out, " votes instead of "+lost.name+": "+lost.name+" has not answered"), "events:\n%s", out)
	})
	lost.start()
	if _, others = l.awaitSeats(lost); !slices.Contains(others, lost) {
		t.Errorf("%s votes again", lost.name)
	}

	l.await("a transfer to a non-voter", func() error {
		if out, code := others[0].ha("transfer", lost.name); code != 0 || p.owner() != lost.name {
			return fmt.Errorf("exit %d, owner %q: %s", code, p.owner(), out)
		}
		return nil
	})
	l.awaitSeats(lost)
	p.check("changes of the voters")
}
