package e2e_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// groupProbeInterval is long enough for a dozen labs on two processors.
const groupProbeInterval = 10 * time.Millisecond

// A groupFault strikes the owner of group a, while another director owns b.
type groupFault struct {
	fault
	formation formation
	inject    func(g *lab, a, b *node) (mend func())
	split     bool // as in pairFault
	bothServe bool // the exception of a pair, in which the probes must find two owners
}

// groupFaults returns the faults of three directors and of a pair, the longest first.
func groupFaults(fence string) (all []groupFault) {
	lost := fault{name: ownerLost.name, strike: powerCut, moves: true}
	for _, f := range append(faultsOf(fence, func(f fault) bool { return !f.shared && !f.alone }), lost) {
		f.hitsAll = f.hitsAll || f.hitsNFT && fence == "nft"
		all = append(all, groupFault{fault: f, formation: threeNodes, inject: func(g *lab, a, _ *node) func() { return f.strike(g, a) }})
	}
	for _, f := range pairFaults {
		if f.mirrored {
			continue // b's owner is a's standby
		}
		one := fault{name: f.name, moves: f.serves == standbyTakesOver, stays: f.serves == ownerStays, hitsAll: f.hitsAll, lasts: 4 * defaultLease}
		if !one.moves {
			one.lasts = 10 * defaultLease // longer than the wait of a standby in doubt
		}
		all = append(all, groupFault{one, aPair, func(g *lab, a, b *node) func() { return f.strike(g, a, b) }, f.split, f.serves == bothServe})
	}
	slices.SortStableFunc(all, func(a, b groupFault) int { return cmp.Compare(b.lasts, a.lasts) })
	return all
}

// TestGroupFaults injects faults on either owner of two groups: the one that leads, and the other. No address may have
// two owners beyond the exception of a pair, and a group whose owner is not hit must lose no probe.
func TestGroupFaults(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.NativeCampaign) // not alongside: its own labs fill the machine
	n, limit := runs(t), flag.Lookup("test.parallel").Value.(flag.Getter).Get().(int)
	if !testenv.Offered(testenv.Calm) { // six labs need a whole processor, and lose their leases if other work takes a part of it
		limit = min(limit, runtime.NumCPU()+1)
	}
	for _, v := range []struct {
		name, fence string
		timing      option
	}{
		{"lan", "bpf", unstretched}, {"lan_nft", "nft", unstretched}, {"lan_stretched", "bpf", allOf{}},
	} {
		t.Run(v.name, func(t *testing.T) {
			var labs errgroup.Group // unlike t.Parallel, it keeps the order, so that the longest faults do not begin last
			labs.SetLimit(limit)
			for _, f := range groupFaults(v.fence) {
				for role, leads := range map[string]bool{"leader": true, "follower": false} {
					name := fmt.Sprintf("%s %s: %s", f.formation, role, strings.ReplaceAll(f.name, ",", "")) // part of paths in YAML
					labs.Go(func() error {
						t.Run(name, func(t *testing.T) {
							fullUnless(t, v.name == f.variant(leads))
							f.start(t, withFence(v.fence), v.timing).campaign(t, "`"+v.name+"`, "+name, f, leads, n)
						})
						return nil
					})
				}
			}
			_ = labs.Wait()
		})
	}
}

// variant returns the one of TestGroupFaults in which make test-all injects the fault. They take turns.
func (f groupFault) variant(leads bool) string {
	variants := []string{"lan", "lan_stretched", "lan_nft"}
	switch {
	case f.flushes && leads:
		return "lan_nft"
	case f.flushes || f.only == "bpf":
		variants = variants[:2]
	}
	turn := slices.IndexFunc(groupFaults("bpf"), func(o groupFault) bool { return o.name == f.name && o.formation == f.formation })
	if leads {
		turn++
	}
	return variants[turn%len(variants)]
}

// start starts a lab for the fault.
func (f groupFault) start(t *testing.T, options ...option) *lab {
	if f.disk {
		options = append(options, separateDisks)
	}
	g := newLab(t, f.formation, ownedGroups, withoutServices, echoing, allOf(options))
	g.start()
	g.watchGroups(groupProbeInterval)
	return g
}

// campaign injects the fault n times, and reports the gaps of group a, and of the default group if it shares that owner.
func (l *lab) campaign(t *testing.T, name string, f groupFault, leads bool, n int) {
	sums := map[string]*tally{api.DefaultGroup: {}, "a": {}, "b": {}}
	for run := 0; run < n && !t.Failed(); run++ {
		l.endureInGroups(f, leads, sums)
	}
	if t.Failed() {
		l.logs()
	}
	for _, group := range groupNames {
		if sum := sums[group]; group == "a" || len(sum.gaps) > 0 {
			report(t, name+", group "+group, *sum)
		}
	}
	ours, _ := middle(sums["a"].gaps)
	if theirs, _ := middle(sums[api.DefaultGroup].gaps); n > 1 && leads && f.name == ownerLost.name && ours > theirs*115/100 {
		missed(t, "the median gap of a group is %v, and that of the default group %v", ours, theirs)
	}
}

// endureInGroups injects the fault and ends it, and adds the results of the probes to sums.
func (l *lab) endureInGroups(f groupFault, leads bool, sums map[string]*tally) {
	l.t.Helper()
	before := l.arrange("a", "b", leads)
	victim := before["a"]
	time.Sleep(rand.N(defaultLease / 3)) // any phase of the renewals
	struck := time.Now()
	mend := sync.OnceFunc(f.inject(l, victim, before["b"]))
	defer mend()
	time.Sleep(f.lasts)
	for group, p := range l.watched {
		if f.moves && before[group] == victim {
			p.awaitOwner(l, victim.name)
		}
		if f.bothServe {
			p.awaitTwoOwners(l, struck)
		}
	}
	checkSpared := func() {
		for group, p := range l.watched {
			if f.stays || !f.hitsAll && !f.bothServe && before[group] != victim {
				p.checkNoGap(l, before[group], struck)
			}
		}
	}
	if f.split { // at the repair, either owner may yield
		checkSpared()
	}
	mending := time.Now()
	mend()
	guaranteed := time.Now().Add(4 * defaultLease)
	l.awaitCalmGroups()
	if f.split {
		guaranteed = guaranteed.Add(min(max(time.Since(guaranteed), 0), healGrace))
		time.Sleep(time.Until(guaranteed) + 2*defaultLease)
	} else {
		checkSpared()
	}
	for group, p := range l.watched {
		since, until := time.Time{}, time.Now() // the transfers before the fault count too
		if f.split {
			_, early := netlab.MovesOf(p.between(since, struck))
			sums[group].overlap += early
			since, until = guaranteed, mending
		}
		_, overlap := netlab.MovesOf(p.between(since, time.Now()))
		if sums[group].overlap += overlap; sums[group].overlap > 0 {
			l.t.Errorf("group %s had two owners; the fault began at %s:\n%s", group, struck.Format(time.StampMicro), netlab.AroundMoves(p.between(time.Time{}, time.Now())))
		}
		if gaps, _ := netlab.MovesOf(p.between(struck.Add(-stay), until)); len(gaps) > 0 && !f.bothServe {
			sums[group].gaps = append(sums[group].gaps, slices.Max(gaps))
		}
		sums[group].runs++
		p.Forget()
	}
}
