package e2e_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// manyTable returns a table with one service on each of 250 IPv4 and 50 IPv6 addresses. It also
// returns the first and the last address of one family, and the last of the other.
func manyTable() (table string, first4, last4, last6 string) {
	var b strings.Builder
	b.WriteString("services:\n")
	for i := range 250 {
		fmt.Fprintf(&b, "  - {service: \"tcp://10.9.1.%d:80\", destinations: [{address: \"10.9.0.21:80\", forward: droute}]}\n", i+1)
	}
	for i := range 50 {
		fmt.Fprintf(&b, "  - {service: \"tcp://[2001:db8::1:%x]:80\", destinations: [{address: \"[2001:db8::21]:80\", forward: droute}]}\n", i+1)
	}
	return b.String(), "10.9.1.1", "10.9.1.250", "2001:db8::1:32"
}

var manyNetworks = allowing(`10.9.0.0/16, "2001:db8::/32"`)

// TestManyVIPs checks that 300 addresses move together, in every way. make bench-vips compares them
// with one address.
func TestManyVIPs(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	l := newLab(t, threeNodes, dualStack, manyNetworks)
	l.startAll()
	table, first4, last4, last6 := manyTable()
	l.awaitLeader().mustApply(table, "apply", "-f", "-")
	probes := []*probe{l.newProbe(first4), l.newProbeEvery(probeInterval, 2, last4, "eth0"), l.newProbeEvery(probeInterval, 3, last6, "eth0")}
	for event, gaps := range l.move(probes) {
		t.Logf("%s: the first and the last of IPv4, and the last of IPv6: %v", event, gaps)
	}
}

// move moves the active role in up to three ways, and returns how long no director accepted packets for
// each probed VIP.
func (l *lab) move(probes []*probe) map[string][]time.Duration {
	l.t.Helper()
	gaps := map[string][]time.Duration{}
	for _, event := range inFull(1, "kill -9", "transfer", "SIGTERM") { // TestTraceOfAMove has all three, with two VIPs
		former := l.node(probes[0].awaitOwner(l, "nobody"))
		for _, p := range probes {
			p.awaitOwner(l, "nobody")
		}
		before := make([]int, len(probes))
		for i, p := range probes {
			before[i] = len(p.gaps())
		}
		switch event {
		case "transfer":
			former.mustHA("transfer")
		case "SIGTERM":
			former.kill(syscall.SIGTERM)
		case "kill -9":
			former.kill(syscall.SIGKILL)
		}
		for i, p := range probes {
			p.awaitOwner(l, former.name)
			p.check(event + " " + p.VIP.String())
			if all := p.gaps(); len(all) > before[i] {
				gaps[event] = append(gaps[event], all[before[i]])
			}
		}
		l.comeBack(former)
	}
	return gaps
}

// comeBack starts a stopped node. It waits until there is one leader, which may be any node on a
// busy machine, and until no kernel runs the daemon of a former role.
func (l *lab) comeBack(stopped *node) {
	l.t.Helper()
	if stopped.cmd == nil {
		stopped.start()
	}
	l.awaitVoters(l.awaitLeader(), "d1", "d2", "d3")
	l.awaitRoles()
}

func (p *probe) gaps() []time.Duration {
	gaps, _ := p.moves()
	return gaps
}

// TestRollingRestart restarts all directors, one after the other.
func TestRollingRestart(t *testing.T) {
	// In make test-all, TestUpgrade covers this.
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	l, p := startVIP(t)
	for _, n := range l.nodes {
		owner := p.awaitOwner(l, "nobody")
		n.kill(syscall.SIGTERM)
		if owner == n.name {
			p.awaitOwner(l, n.name)
		}
		l.comeBack(n)
	}
	p.check("rolling restart")
}

// TestOrderOfARole polls the kernels while the role moves. With the sysctl backup_only, a kernel
// with a backup daemon forwards no packets.
func TestOrderOfARole(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Campaign)
	l, p := startVIP(t)
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	for _, n := range l.nodes {
		l.run("ip", "netns", "exec", n.ns, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/vs/backup_only")
		w := n.watchKernel()
		watching.Go(func() { w.run(ctx) })
		defer func() { cancel(); watching.Wait(); w.close() }()
	}
	for _, what := range inFull(2, transfer, kill9, transfer, kill9) {
		former := p.awaitOwner(l, "nobody")
		if what == transfer {
			l.node(former).mustHA("transfer")
		} else {
			l.node(former).kill(syscall.SIGKILL)
		}
		p.awaitOwner(l, former)
		l.comeBack(l.node(former))
	}
	cancel()
	watching.Wait()
	p.check("moves")
}

// kernelWatch polls the sync daemons and the fence of a node.
type kernelWatch struct {
	n       *node
	ipvs    *kernel.Client
	permit  func() time.Duration
	unwatch func()
}

func (n *node) watchKernel() *kernelWatch {
	n.lab.t.Helper()
	w := &kernelWatch{n: n}
	w.permit, w.unwatch = n.watchPermit()
	n.lab.net().Do(n.ns, func() (err error) { w.ipvs, err = kernel.Dial(); return err })
	return w
}

func (w *kernelWatch) close() { _ = w.ipvs.Close(); w.unwatch() }

// run polls until ctx ends. Three reads in a row bound the state between them.
func (w *kernelWatch) run(ctx context.Context) {
	former := map[ipvs.DaemonState]bool{}
	wasOpen := false
	for ctx.Err() == nil {
		before, open, after := w.daemons(), w.permit() > 0, w.daemons()
		switch {
		case open && !before[ipvs.Master] && !after[ipvs.Master]:
			w.n.lab.t.Errorf("%s accepts packets without a master daemon", w.n.name)
		case open && before[ipvs.Backup] && after[ipvs.Backup]:
			w.n.lab.t.Errorf("%s accepts packets with a backup daemon", w.n.name)
		case wasOpen && open && !former[ipvs.Backup] && before[ipvs.Backup]:
			w.n.lab.t.Errorf("%s has started its backup daemon before it shut the fence", w.n.name)
		}
		former, wasOpen = after, open
		time.Sleep(time.Millisecond) // leave the processor to the others
	}
}

func (w *kernelWatch) daemons() map[ipvs.DaemonState]bool {
	run := map[ipvs.DaemonState]bool{}
	daemons, err := w.ipvs.Daemons(context.Background())
	if err != nil {
		w.n.lab.t.Errorf("%s: %v", w.n.name, err)
	}
	for _, d := range daemons {
		run[d.State] = true
	}
	return run
}
