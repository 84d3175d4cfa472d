package e2e_test

import (
	"cmp"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// refuseNew makes the host drop new connections to its cluster port, so that a loan cannot end.
func (n *node) refuseNew() {
	n.lab.t.Helper()
	n.lab.runIn(n.ns, "nft", "table inet wall { chain input { type filter hook input priority 0; "+
		"meta l4proto { tcp, udp } th dport "+pairPort+" ct state new drop; }; }")
}

// startTracking starts a pair with changes_alone whose directors track their files "mark" and "shared". keys are those
// of the first entry.
func startTracking(t *testing.T, keys string) (p *lab, a, b *node) {
	t.Helper()
	p = newLab(t, aPair, echoedVIPs, changesAlone)
	for _, n := range p.nodes {
		n.config += fmt.Sprintf("track: [{file: %s.mark%s}, {file: %[1]s.shared}]\n", n.dir, keys)
		n.mark("mark", true)
		n.mark("shared", true)
	}
	a, b = p.startWatched()
	return p, a, b
}

func TestEndlessLoanPreventsNoFailover(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	const settled = 2 * time.Second // a fault that begins with a takeover would pause the next move
	for name, c := range map[string]struct {
		atLender, changes, shared bool
		keys                      string
	}{
		"a firewall at the holder": {changes: true},
		"a firewall at the lender": {atLender: true, changes: true},
		"beside a shared fault":    {shared: true},
		"an optional check":        {atLender: true, keys: ", optional: true"},
	} {
		t.Run(name, func(t *testing.T) {
			alongside(t)
			p, a, b := startTracking(t, c.keys)
			b.kill(syscall.SIGTERM)
			if c.changes {
				a.mustHA("vip", "add", "10.9.0.121")
			}
			if c.shared {
				a.mark("shared", false)
				b.mark("shared", false)
			}
			if c.atLender {
				b.refuseNew()
			} else {
				a.refuseNew()
			}
			b.start()
			b.awaitWords("status", "may be old")
			time.Sleep(settled)
			a.mark("mark", false)
			p.awaitServing(b)
			p.await(a.name+" as a standby", func() error {
				own, err := a.sees(a)
				return cmp.Or(err, unless(own.State == api.StateStandby, "it is %s", own.State))
			})
			time.Sleep(settled)
			a.mark("mark", true)
			b.mark("mark", false)
			if c.shared { // without a majority, only the class of a fault counts
				a.mark("shared", true)
			}
			p.awaitServing(a)
			p.checkOneOwner(time.Time{}, time.Now())
		})
	}
}

// The former primary boots behind a firewall, and still takes itself for the primary.
func TestOldTableLeavesThePrimaryAlone(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	p := newLab(t, aPair, echoedVIPs, changesAlone)
	for _, n := range p.nodes {
		n.config += fmt.Sprintf("track: [{file: %s.primary, primary: true}]\n", n.dir)
	}
	a, b := p.nodes[0], p.nodes[1]
	a.mark("primary", true)
	p.table = tableOfVIPs(p.vips...)
	p.startAll()
	p.awaitLeader()
	a.awaitAnswer(0, "", "apply", "-f", p.tableFile())
	p.probe = p.newProbe(p.vips[0])
	a.awaitAnswer(0, "", "status", "--check")
	b.kill(syscall.SIGTERM)
	a.mustHA("vip", "add", "10.9.0.121")
	a.kill(syscall.SIGKILL)
	b.mark("primary", true)
	b.start()
	p.awaitServing(b)
	p.firewall()
	since := time.Now()
	a.start()
	time.Sleep(15 * time.Second) // an old table counts against an owner after 10 s
	b.awaitWords("status", "may be old")
	p.probe.never(since, a)
}

func TestNewerTableServesFirst(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	p, a, b := startPair(t, changesAlone, slowly)
	for _, added := range []string{"10.9.0.121", "10.9.0.122"} { // once, the lender has the lower id
		b.kill(syscall.SIGTERM)
		a.mustHA("vip", "add", added)
		a.kill(syscall.SIGKILL)
		since := time.Now()
		b.start()
		a.start()
		p.awaitEcho(p.near, added)
		p.awaitCalm()
		p.probe.never(since, b)
		a.awaitAnswer(0, "", "transfer", b.name)
		a, b = p.awaitCalm()
	}
}
