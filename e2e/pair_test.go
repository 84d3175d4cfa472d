package e2e_test

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const (
	defaultLease = 300 * time.Millisecond
	// healGrace is how much longer than the guaranteed four leases a busy machine may need to end a split.
	healGrace = 2 * time.Second
)

// TestPairFaults injects each fault on a pair with default settings. Where only the fence prevents two owners, it tries
// the other fence too.
func TestPairFaults(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.First)
	alongside(t)
	for _, f := range pairFaults {
		t.Run(f.name, func(t *testing.T) {
			alongside(t)
			p, _, _ := startPair(t)
			p.endure(f, defaultLease)
		})
	}
	for _, f := range []pairFault{ownerKilled, ownerStopped} {
		t.Run(f.name+" with nft", func(t *testing.T) {
			alongside(t)
			p, _, _ := startPair(t, withFence("nft"))
			p.endure(f, defaultLease)
		})
	}
}

// TestPairInEachProfile does the same with each profile. In make test-all, those other than the default take turns.
func TestPairInEachProfile(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.NativeCampaign)
	n := runs(t)
	// In this order, SIGSTOP meets the longest lease, whose permit would outlast a wait that is too short.
	inTurn := []string{"fast", "wan", "rack"}
	// Six pairs with the shortest lease can saturate two processors, and then none of them settles.
	rackLabs := make(chan struct{}, max(3, runtime.NumCPU()))
	for _, profile := range []string{"rack", "fast", "lan", "wan"} {
		t.Run(profile, func(t *testing.T) {
			timings, err := timing.ByName(profile)
			must(t, err)
			for i, f := range pairFaults {
				t.Run(f.name, func(t *testing.T) {
					fullUnless(t, profile == inTurn[i%len(inTurn)])
					alongside(t)
					if profile == "rack" {
						rackLabs <- struct{}{}
						t.Cleanup(func() { <-rackLabs })
					}
					p := newLab(t, aPair, echoedVIPs, withProfile(profile))
					must(t, p.nodes[0].accepts())
					p.startWatched()
					for range n {
						p.endure(f, timings.Lease)
					}
				})
			}
		})
	}
}

// endure injects a fault and ends it. It checks who serves during the fault and afterwards, that the clients are
// served, and that there are two owners only where and while the guarantee allows them.
func (l *lab) endure(f pairFault, lease time.Duration) {
	l.t.Helper()
	// A busy machine stalls for longer than a short lease, and the VIPs may then move at any time.
	steady := lease >= defaultLease
	a, b := l.awaitCalm()
	struck := time.Now()
	mend := sync.OnceFunc(f.strike(l, a, b))
	defer mend()

	server, since, lasts := a, struck, 10*lease // longer than the wait of a standby in doubt
	switch f.serves {
	case standbyTakesOver:
		if steady {
			l.awaitServing(b)
		}
		server, since, lasts = b, time.Now(), 4*lease
	case bothServe:
		l.awaitTwoOwners(struck)
		steady, lasts = false, 4*lease
	}
	time.Sleep(lasts)
	l.awaitClients(l.near)
	if !f.noGateway {
		l.awaitClients(l.far)
	}
	if steady && f.split {
		l.checkNoGap(server, since)
	}

	mend()
	guaranteed := time.Now().Add(4 * lease)
	l.awaitCalm()
	if !f.split {
		guaranteed = struck
	} else if late := time.Since(guaranteed); late > 0 {
		guaranteed = guaranteed.Add(min(late, healGrace))
	}
	time.Sleep(max(0, time.Until(guaranteed)) + 3*lease) // leadership may follow the owner after two leases
	owner, _ := l.awaitCalm()
	l.checkOneOwner(guaranteed, time.Now())
	switch {
	case !steady:
	case owner != server:
		l.logs()
		l.t.Errorf("%s: %s serves after the repair, but %s did before", f.name, owner.name, server.name)
	case !f.split:
		l.checkNoGap(server, since) // not even when the peer returns
	}
	for _, probe := range l.probes() {
		probe.Forget()
	}
}

func (l *lab) awaitTwoOwners(since time.Time) {
	l.t.Helper()
	for _, probe := range l.probes() {
		probe.awaitTwoOwners(l, since)
	}
}

func (p *probe) awaitTwoOwners(l *lab, since time.Time) {
	l.t.Helper()
	l.await(fmt.Sprintf("two owners of %s", p.VIP), func() error {
		if _, overlap := netlab.MovesOf(p.between(since, time.Now())); overlap == 0 {
			return fmt.Errorf("only %q", p.owner())
		}
		return nil
	})
}

// TestPairWithIPv6Only needs the gateway twice: as the only path, and as the witness that a director is not cut off.
func TestPairWithIPv6Only(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	p := newLab(t, aPair, onlyVIPs(pairVIP6), echoing)
	for _, n := range p.nodes {
		p.runIn(n.ns, "ip", "-4", "address", "flush", "dev", "eth0")
		n.address = strings.Replace(n.address, "10.9.0.", "2001:db8::", 1)
		n.join = "2001:db8::11, 2001:db8::12"
	}
	p.startWatched()
	p.endure(separated, defaultLease)
	p.endure(ownerDeaf, defaultLease)
}

// TestPairWithASecret uses the link and the gateway as the only path in turn.
func TestPairWithASecret(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	p := newLab(t, aPair, echoedVIPs, withSecret)
	p.startWatched()
	for _, f := range []pairFault{walled, separated, ownerLost} {
		p.endure(f, defaultLease)
	}
}

// TestPairWithTwoInterfaces checks that the second one carries beacons too, and that its VIP moves with the others.
func TestPairWithTwoInterfaces(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	const vip = "10.1.0.100"
	p := newLab(t, aPair, echoedVIPs)
	inside, client := p.bridge+"i", p.prefix+"i"
	p.net().AddSegment(inside)
	p.namespace(client)
	p.link(inside, client, "eth0", "10.1.0.60/24")
	p.neverAskAgain(client, "eth0")
	for i, n := range p.nodes {
		p.link(inside, n.ns, "eth1", fmt.Sprintf("10.1.0.%d/24", 11+i))
		n.config = "vip: {interface: eth0, networks: {inside: eth1}}\n"
	}
	a, _ := p.startWatched()
	a.mustApply(tableOfVIPs(p.vips...)+"  - {address: "+vip+", network: inside}\n", "apply", "-f", "-", "--wait", "all")
	p.awaitEcho(client, vip)

	p.endure(pairFault{name: "only eth1 connects them", strike: separate(byPort, byLink, byGateway)}, defaultLease)
	p.endure(pairFault{name: ownerLost.name, serves: standbyTakesOver, strike: func(p *lab, a, b *node) func() {
		mend := ownerLost.strike(p, a, b)
		p.awaitEcho(client, vip)
		return mend
	}}, defaultLease)
}

// TestPairPlannedMoves checks that leadership does not follow the former owner back.
func TestPairPlannedMoves(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	alongside(t)
	p, a, b := startPair(t)
	for _, what := range []event{transfer, transfer, drain, upgrade} {
		p.strike(what, a)
		p.awaitServing(b)
		since := time.Now()
		time.Sleep(4 * defaultLease)
		p.heal(what, a)
		p.awaitCalm()
		p.checkNoGap(b, since)
		a, b = b, a
	}
	p.checkOneOwner(time.Time{}, time.Now())
}
