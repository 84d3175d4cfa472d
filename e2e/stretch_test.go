package e2e_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// inEachFormation runs a test with three nodes and with a pair, which have these additional keys of "cluster".
func inEachFormation(t *testing.T, timing option, test func(t *testing.T, o *lab)) {
	alongside(t)
	for _, f := range []formation{threeNodes, aPair} {
		t.Run(string(f), func(t *testing.T) {
			alongside(t)
			o := newLab(t, asDeployed(f), timing)
			o.startProbed()
			test(t, o)
		})
	}
}

// stretch returns what the node reports about its own lease, or nil if that is not stretched.
func (n *node) stretch() (*api.Stretch, error) {
	own, err := n.sees(n)
	return own.Stretch, err
}

// awaitShortLease waits until no director reports a stretched lease, so that a failover is that of a calm cluster.
func (l *lab) awaitShortLease() {
	l.t.Helper()
	if l.keepalived != nil {
		return
	}
	l.awaitWithin(10*patience, "short lease", l.shortLease) // each stall of this machine stretches it again
}

func (l *lab) shortLease() error {
	for _, n := range l.nodes {
		if stretch, err := n.stretch(); err != nil || stretch != nil {
			return fmt.Errorf("%s: %+v, %v", n.name, stretch, err)
		}
	}
	return nil
}

// stretchLease stalls all directors, which may move the VIP. It returns when the active one reports a stretched
// lease, and its kernel has a permit for at least so long. The lease is about four times as long as the stall.
func (l *lab) stretchLease(least time.Duration) {
	l.t.Helper()
	l.stall(allNodes, least/2)
	l.await("stretched lease", func() error {
		l.awaitActive()
		if stretch, err := l.active.stretch(); err != nil || stretch == nil {
			return errors.Join(err, fmt.Errorf("%s reports none", l.active.name))
		}
		left := l.active.permit()
		return unless(left >= least, "the permit of %s lasts for %v", l.active.name, left)
	})
}

// permit returns for how long the node's fence stays open without a renewal.
func (n *node) permit() time.Duration {
	left, close := n.watchPermit()
	defer close()
	return left()
}

// checkHarmless fails the test unless the active director accepts every packet during the load.
func (l *lab) checkHarmless(name string, load func(*lab)) {
	l.t.Helper()
	if h := l.measure(load); h != (harm{}) {
		l.logs()
		l.t.Fatalf("%s: %+v seconds without service (moves), want none", name, h)
	}
}

// TestStretchOutlastsStalls has the default timings. Each stall is longer than the short lease and raft's timeouts.
func TestStretchOutlastsStalls(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	inEachFormation(t, allOf{}, func(_ *testing.T, o *lab) {
		for name, who := range map[string]victims{"the active node": theActive, "the standbys": theStandbys, "all nodes": allNodes} {
			o.stretchLease(1500 * time.Millisecond)
			o.checkHarmless("a stall of "+name, func(o *lab) {
				o.stall(who, 800*time.Millisecond)
				time.Sleep(2500 * time.Millisecond) // the lease from before the stall has ended
			})
		}
	})
}

// TestStretchDelaysNoHandover checks that the successor serves before the former lease would have ended. That lease is
// far longer than a busy machine needs for a move.
func TestStretchDelaysNoHandover(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	inEachFormation(t, withKey("cluster.timing.stretch", "10s"), func(t *testing.T, o *lab) {
		for _, what := range []event{transfer, sigterm, kill9} {
			o.stretchLease(6 * time.Second)
			former := o.active
			began := time.Now()
			ends := began.Add(former.permit())
			o.strike(what, former)
			if what == kill9 { // as the systemd unit does
				o.runIn(former.ns, former.binary(), "release", "--config", former.dir+".yaml")
			}
			next := o.probe.awaitOwner(o, former.name)
			if _, overlap := o.probe.moves(); overlap > 0 {
				o.logs()
				t.Fatalf("%s: %d packets were taken while another director took them too:\n%s", what, overlap, netlab.AroundMoves(o.probe.between(began, time.Now())))
			}
			if !slices.ContainsFunc(o.probe.between(began, ends), func(a acceptance) bool { return a.Director != former.name }) {
				o.logs()
				t.Fatalf("%s: %s has waited for the end of the lease, %v later", what, next, ends.Sub(began))
			}
			o.heal(what, former)
			o.awaitActive()
		}
	})
}

// TestPulledCableIsNoStrain has a lease that the stalls of a busy machine do not stretch.
func TestPulledCableIsNoStrain(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	inEachFormation(t, withKey("cluster.timing", strings.TrimSuffix(strings.TrimPrefix(unhurried, ", timing: "), "}")+", stretch: 4s}"), func(_ *testing.T, o *lab) {
		o.awaitShortLease()
		o.awaitActive()
		plug := unplugged(o, o.active)
		o.probe.awaitOwner(o, o.active.name)
		plug()
		time.Sleep(5 * time.Second) // a stall would be proven by now, and would count for another 20 s
		o.awaitWithin(15*time.Second, "short lease", o.shortLease)
	})
}

// TestFullLink checks that the messages of the lease overtake the traffic. The queue delays that for up to 3.4 s,
// far longer than the lease. A lease of one's own does not stretch, and so hides nothing.
func TestFullLink(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	inEachFormation(t, slowly, func(_ *testing.T, o *lab) {
		for _, n := range o.nodes {
			o.runIn(n.ns, "ip", "link", "set", "eth0", "txqueuelen", "3000")
		}
		outwardDefault.narrow(o)
		owner, terms := o.settle(), o.terms()
		o.probe.Forget()
		o.checkHarmless("a full link", fullLink(6*time.Second))
		o.checkUnmoved(owner, terms) // half of a pair also serves without a lease
	})
}
