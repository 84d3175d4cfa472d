package e2e_test

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// runs returns how many times each fault is injected. That number is all that a campaign changes.
func runs(t testing.TB) int {
	t.Helper()
	value := cmp.Or(os.Getenv("IPVS_HA_RUNS"), "1")
	n, err := strconv.Atoi(value)
	if err != nil || n < 1 {
		t.Fatalf("IPVS_HA_RUNS=%s: must be a number of runs", value)
	}
	return n
}

// inFull returns the steps of a test. make test-all gets only the first ones, because the others repeat or combine them.
func inFull[T any](first int, steps ...T) []T {
	if testenv.Offered(testenv.Full) {
		return steps
	}
	return steps[:first]
}

// fullUnless leaves a case to make test-full, unless make test-all needs it.
func fullUnless(t *testing.T, needed bool) {
	t.Helper()
	if !needed {
		testenv.Need(t, testenv.Full)
	}
}

// alongside runs a test in parallel, unless it needs all of an emulator's speed.
func alongside(t *testing.T) {
	if native {
		t.Parallel()
	}
}

// TestOneOwner injects the faults of one host on the owner, and checks that no two directors ever accept
// packets at the same time. Stalls and cuts stretch the lease for the next faults, so the short lease has labs of its own.
func TestOneOwner(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Campaign)
	alongside(t)
	oneOwnerWithEachLease(t, false, fences...)
}

// TestOneOwnerWithBlockedNFT does the same with the faults that need the machine for themselves.
func TestOneOwnerWithBlockedNFT(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Campaign)
	oneOwnerWithEachLease(t, true, "nft")
}

func oneOwnerWithEachLease(t *testing.T, alone bool, fences ...string) {
	run := func(name, fence string, options ...option) {
		t.Run(name, func(t *testing.T) {
			if !alone {
				alongside(t)
			}
			chosen := faultsOf(fence, func(f fault) bool { return !f.shared && f.alone == alone })
			oneOwner(t, name+": ", chosen, func(t *testing.T) *lab { return startTwoVIPs(t, withFence(fence), allOf(options)) })
		})
	}
	for _, fence := range fences {
		run(fence, fence)
		run(fence+" without stretching", fence, unstretched)
	}
}

// TestOneOwnerInMachineFaults does the same with the faults that affect the whole machine.
func TestOneOwnerInMachineFaults(t *testing.T) {
	testenv.Need(t, testenv.Guest, testenv.Campaign)
	for _, fence := range fences {
		t.Run(fence, func(t *testing.T) {
			oneOwner(t, fence+": ", faultsOf(fence, func(f fault) bool { return f.shared }), func(t *testing.T) *lab { return startTwoVIPs(t, withFence(fence)) })
		})
	}
}

// oneOwner injects the faults on the owner of labs that start creates. The longest ones run in
// parallel. The results have the names of the faults, after prefix.
func oneOwner(t *testing.T, prefix string, faults []fault, start func(t *testing.T) *lab) {
	n := runs(t)
	for _, f := range faults {
		if f.apart {
			t.Run(f.name, func(t *testing.T) {
				t.Parallel()
				report(t, prefix+f.name, start(t).suffer(t, f, n))
			})
		}
	}
	t.Run("one after the other", func(t *testing.T) {
		if slices.ContainsFunc(faults, func(f fault) bool { return f.apart }) {
			t.Parallel()
		}
		var l *lab
		for _, f := range faults {
			switch {
			case f.apart:
				continue
			case l == nil || t.Failed():
				l = start(t)
			}
			t.Run(f.name, func(t *testing.T) {
				report(t, prefix+f.name, l.suffer(t, f, n))
			})
			if t.Failed() {
				l.killAll()
			}
		}
	})
}

// startTwoVIPs is startVIP with an additional IPv6 VIP, which is probed less often, because probes keep
// an emulated kernel busy.
func startTwoVIPs(t *testing.T, options ...option) *lab {
	t.Helper()
	l, _ := startVIP(t, dualStack, allOf(options))
	if l.vipOnly {
		l.awaitLeader().mustApply(tableOfVIPs("10.9.0.100", "2001:db8::100"), "apply", "-f", "-")
	} else {
		l.awaitLeader().mustHA("service", "add", "tcp://[2001:db8::100]:80")
	}
	l.probe6 = l.newProbeEvery(5*probeInterval, 2, "2001:db8::100", "eth0")
	l.probe6.awaitOwner(l, "nobody")
	return l
}

// TestProbeSeesTwoOwners checks that the probe detects two owners: without the fence, an owner
// keeps its address when its agent is dead or stopped.
func TestProbeSeesTwoOwners(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Campaign)
	alongside(t)
	n := min(runs(t), 10)
	l, _ := startVIP(t, withFence("off"), unstretched) // a stretched lease lasts almost as long as the faults
	for _, f := range []fault{
		{name: "kill -9", strike: killed, moves: true, lasts: time.Second},
		{name: "SIGSTOP for 3 s", strike: stopped, moves: true, lasts: 3 * time.Second},
		{name: "cut off from the others", strike: cutFromAll(true, true), moves: true, alive: true},
		{name: "cannot hear the others", strike: cutFromAll(true, false), moves: true, alive: true},
	} {
		t.Run(f.name, func(t *testing.T) {
			o := l.suffer(t, f, n)
			results.add(f.name+", `fence: off`", o)
			if o.overlap == 0 && !f.alive {
				t.Error("the probe has not seen two owners")
			}
		})
	}
	t.Run("keepalived", func(t *testing.T) { compareKeepalived(t, n) })
}

// compareKeepalived injects some of the faults on a pair of keepalived directors.
func compareKeepalived(t *testing.T, n int) {
	k := newLab(t, keepalivedPair, separateDisks).keepalived
	k.start()
	k.probe = k.newProbe("10.9.0.100")
	for _, f := range []struct {
		name   string
		strike func(owner *node) (heal func())
	}{
		{"kill -9", func(o *node) func() { k.strike(kill9, o); return func() { k.heal(kill9, o) } }},
		{"SIGSTOP for 5 s", func(o *node) func() { k.strike(sigstop, o); return func() { k.heal(sigstop, o) } }},
		{"cut off from the other", func(o *node) func() { return cutFromAll(true, true)(k.lab, o) }},
	} {
		t.Run(f.name, func(t *testing.T) {
			k.t, k.probe.t = t, t
			k.probe.Forget()
			for range n {
				heal := sync.OnceFunc(f.strike(k.owner()))
				defer heal()
				time.Sleep(5 * time.Second) // keepalived takes over after 3.6 s
				if !k.has(k.nodes[0]) || !k.has(k.nodes[1]) {
					t.Error("the fault has not left the VIP on both directors")
				}

				heal()
				k.awaitWhole() // a keepalived that is still starting has its old VIP, and no pid files for a signal
			}
			gaps, overlap := k.probe.moves()
			results.add("keepalived: "+f.name, tally{runs: n, gaps: gaps, overlap: overlap})
			if overlap == 0 {
				t.Error("the probe has not seen two owners")
			}
		})
	}
}

// suffer injects the fault on the owner n times, and returns the results of the probe.
func (l *lab) suffer(t *testing.T, f fault, n int) tally {
	t.Helper()
	l.t, l.probe.t = t, t
	l.settle()
	l.probe.Forget()
	if l.probe6 != nil {
		l.probe6.t = t
		l.probe6.Forget()
	}
	for range n {
		l.sufferOnce(f)
	}
	gaps, overlap := l.probe.moves()
	if l.probe6 != nil {
		gaps6, overlap6 := l.probe6.moves()
		if f.moves && len(gaps6) == 0 {
			t.Errorf("%s: the IPv6 VIP has not moved", f.name)
		}
		overlap += overlap6
	}
	if f.stays && len(gaps) > 0 {
		t.Errorf("%s: the role has moved %d times", f.name, len(gaps))
		l.logs()
	}
	return tally{runs: n, gaps: gaps, overlap: overlap}
}

func (l *lab) sufferOnce(f fault) {
	l.t.Helper()
	owner := l.settle()
	heal := sync.OnceFunc(f.strike(l, owner))
	defer heal()
	time.Sleep(f.lasts)
	if f.moves {
		l.probe.awaitOwner(l, owner.name)
	}
	heal()
	l.settle()
}

// settle waits until all nodes are up and agree on a leader, which owns the VIP.
func (l *lab) settle() (owner *node) {
	l.t.Helper()
	l.await("one owner, whom all nodes follow", func() error {
		owner = nil
		for _, n := range l.nodes {
			n.revive()
		}
		for _, n := range l.nodes {
			s, err := n.status()
			if err != nil {
				return fmt.Errorf("%s: %w", n.name, err)
			}
			leader := l.node(s.Leader)
			if leader == nil || owner != nil && owner != leader {
				return fmt.Errorf("%s says that %q leads", n.name, s.Leader)
			}
			owner = leader
			for _, member := range s.Nodes {
				if member.State == api.StateUnreachable || !member.Voter {
					return fmt.Errorf("%s says that %s is %s, voter: %t", n.name, member.Name, member.State, member.Voter)
				}
			}
		}
		if o := l.probe.owner(); o != owner.name {
			return fmt.Errorf("%q owns the VIP, %s leads", o, owner.name)
		}
		if l.probe.stayed() < stay { // a role that comes back too soon looks like a second owner
			return fmt.Errorf("%s has only just got the VIP", owner.name)
		}
		return nil
	})
	return owner
}

func (l *lab) killAll() {
	for _, n := range l.nodes {
		n.cleanup()
	}
}
