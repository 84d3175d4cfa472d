package e2e_test

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// newest is the variable that names the program of the previous release, which make builds from the git history.
const newest = "IPVS_HA_OLD_BIN" // FROM in the Makefile

func released(t *testing.T, variable string) string {
	t.Helper()
	return testenv.Given(t, variable, "a clone with the git history")
}

// TestUpgrade replaces the binary of a release with this checkout's, one director at a time, while a client holds
// connections and writes go through all nodes. Each version is active beside standbys of the other.
func TestUpgrade(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	old := released(t, newest)
	current := os.Getenv("IPVS_HA_BIN")
	t.Setenv("IPVS_HA_BIN", old)
	c := newLab(t, threeNodes, owning(heldTable), heldServers, withProfile("wan"))
	c.start()
	t.Setenv("IPVS_HA_BIN", current) // each agent that starts from now on is upgraded
	p := c.newProbe("10.9.0.100")
	h := c.hold(c.prefix+"c2", 30, heldServices...)
	w := c.startUpgradeWrites()
	h.pause <- true // the same connections must survive all steps
	began := time.Now()

	check := func(step string) {
		t.Helper()
		for _, n := range c.nodes {
			if n.cmd == nil {
				continue
			}
			w.awaitThrough(n)
			for _, cli := range []string{old, current} {
				out, err := exec.Command(cli, "status", "--api", "unix://"+n.socket).CombinedOutput()
				if err != nil || strings.Contains(string(out), "NOBODY SERVES") {
					t.Errorf("%s: %s status on %s: %v\n%s", step, cli, n.name, err, out)
				}
			}
		}
		s := h.survey(began, time.Now())
		t.Logf("%s: %v", step, s)
		if len(s.deaths) > 0 {
			c.logs()
			t.Fatalf("%s: connections died:\n%s", step, strings.Join(s.deaths, "\n"))
		}
	}
	upgrade := func(n *node) {
		t.Helper()
		n.kill(syscall.SIGTERM)
		p.awaitOwner(c, n.name)
		check(n.name + " is stopped")
		n.start()
		w.awaitThrough(n)
		c.awaitRoles()
		check(n.name + " is upgraded")
	}
	activate := func(n *node, version string) {
		t.Helper()
		former := p.awaitOwner(c, "nobody")
		c.node(former).mustHA("transfer", n.name, "--timeout", patience.String()) // it waits until n knows the connections
		if owner := p.awaitOwner(c, former); owner != n.name {
			t.Fatalf("%s is active after a transfer to %s", owner, n.name)
		}
		c.awaitRoles()
		check(n.name + " is active with the " + version + " version")
	}
	first := c.node(p.awaitOwner(c, "nobody"))
	standbys := c.others(first)
	upgrade(standbys[0])
	activate(standbys[0], "new")
	activate(first, "old")
	upgrade(standbys[1])
	upgrade(first)

	w.stop()
	c.awaitWhole()
	p.check("upgrade")
	want := first.ipvsadm("-Sn")
	for _, n := range c.nodes {
		if runs, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", n.cmd.Process.Pid)); runs != current {
			t.Errorf("%s runs %s, want %s: %v", n.name, runs, current, err)
		}
		n.awaitKernel(want)
		w.checkKept(n)
	}
	c.await("status without faults", func() error {
		if out, code := first.ha("status", "--check"); code != 0 {
			return fmt.Errorf("exit status %d: %s", code, out)
		}
		return nil
	})
}

// TestUpgradeUnderOverload replaces the release one director at a time while the active one's link is full. In each
// mixture, a director of each version is active during stalls, and is then cut off while its lease may be stretched.
func TestUpgradeUnderOverload(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	for _, c := range []struct {
		name      string
		formation formation
	}{{"three nodes", threeNodes}, {"a pair", aPair}} {
		t.Run(c.name, func(t *testing.T) {
			alongside(t)
			o := newLab(t, asDeployed(c.formation), withProgram(released(t, newest)))
			o.startProbed()
			inwardFIFO.narrow(o)
			step := func(name string, load func(*lab)) {
				h := o.measure(func(o *lab) { load(o); o.awaitActive() })
				if t.Logf("%s: seconds without service (moves): %v", name, h); h.overlap > 0 {
					o.logs()
					t.Fatalf("%s: %d packets were taken while another director took them too", name, h.overlap)
				}
			}
			for i, n := range o.nodes {
				step("upgrade of "+n.name, func(o *lab) {
					defer o.fillLink()()
					time.Sleep(2 * time.Second)
					n.kill(syscall.SIGTERM)
					n.program = ""
					n.start()
					time.Sleep(4 * time.Second)
				})
				for _, active := range o.nodes[i:min(i+2, len(o.nodes))] { // the new version, and the old one if it is left
					step("stalls and a cut while "+active.name+" is active", func(o *lab) {
						for _, who := range []victims{theStandbys, allNodes, theActive} {
							o.activate(active)
							o.stall(who, time.Second)
						}
						o.activate(active)
						defer o.drop(o.framesFrom(active))() // one way, so that the guarantee of a pair holds
						o.probe.awaitOwner(o, active.name)
					})
				}
			}
			if _, overlap := o.probe.moves(); overlap > 0 {
				t.Errorf("between the steps, %d packets were taken by two directors", overlap)
			}
		})
	}
}

// TestUpgradeOfNATInGroups upgrades a pair, and takes that back. Its translated flows survive each step.
func TestUpgradeOfNATInGroups(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	old := released(t, newest)
	l := newLab(t, aPair, sourceNAT, ownedGroups, slowly, withProgram(old))
	l.startWith(natTable)
	held := l.openFlows(48)
	replace := func(n *node, program string) {
		n.kill(syscall.SIGTERM)
		l.mustWork("the stop of "+n.name, held)
		n.program = program
		n.start()
		l.awaitOwners(l.groups...)
	}

	d1, d2 := l.nodes[0], l.nodes[1]
	replace(d1, "")
	replace(d2, "")

	replace(d1, old)
	l.transfer(l.groups[0], d1, held)
	replace(d2, old)
	l.mustWork("the downgrade", held)
}

// upgradeWrites adds one service after the other, so that no write hides the loss of another.
type upgradeWrites struct {
	lab  *lab
	stop func()

	mu           sync.Mutex
	acknowledged []ipvs.ServiceKey
	newest       map[*node]time.Time // when the last acknowledged write through a node was sent
}

func (l *lab) startUpgradeWrites() *upgradeWrites {
	ctx, cancel := context.WithCancel(l.t.Context())
	var writers sync.WaitGroup
	w := &upgradeWrites{lab: l, stop: func() { cancel(); writers.Wait() }, newest: map[*node]time.Time{}}
	l.t.Cleanup(w.stop)
	for i, n := range l.nodes {
		writers.Go(func() {
			client := n.client()
			defer client.Close()
			for port := uint16(1); ctx.Err() == nil; port++ {
				key := ipvs.ServiceAt(ipvs.TCP, netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 8, 0, byte(1 + i)}), port))
				add := ipvs.Change{Op: ipvs.AddService, Key: key, Service: &ipvs.Service{Key: key, Scheduler: "rr", NoVIP: true}}
				sent := time.Now()
				// The last write ends before stop returns. Those through a stopped node fail.
				if result, err := client.Write(l.t.Context(), api.Write{Wait: api.WaitNone, Changes: []ipvs.Change{add}}); err == nil {
					if !result.Changed {
						l.t.Errorf("%s reports no change for the new service %s", n.name, key)
					}
					w.mu.Lock()
					w.acknowledged, w.newest[n] = append(w.acknowledged, key), sent
					w.mu.Unlock()
				}
				time.Sleep(500 * time.Millisecond)
			}
		})
	}
	return w
}

// awaitThrough waits until n has acknowledged a new write.
func (w *upgradeWrites) awaitThrough(n *node) {
	w.lab.t.Helper()
	now := time.Now()
	w.lab.await("write through "+n.name, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.newest[n].Before(now) {
			return fmt.Errorf("the last one was at %s", w.newest[n])
		}
		return nil
	})
}

// checkKept fails the test unless n's own table and its kernel have every acknowledged write. Call it after stop.
func (w *upgradeWrites) checkKept(n *node) {
	t := w.lab.t
	t.Helper()
	client := n.client()
	defer client.Close()
	view, err := client.Table(t.Context(), true)
	if err != nil {
		t.Fatal(err)
	}
	rules := n.ipvsadm("-Sn")
	for _, key := range w.acknowledged {
		inTable, inKernel := view.Table.Service(key) != nil, strings.Contains(rules, fmt.Sprintf("-A -t %s:%d ", key.Addr, key.Port))
		if !inTable || !inKernel {
			t.Errorf("%s has lost %s: in its table %t, in its kernel %t", n.name, key, inTable, inKernel)
		}
	}
	t.Logf("%s: checked %d acknowledged writes", n.name, len(w.acknowledged))
}
