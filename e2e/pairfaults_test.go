package e2e_test

import (
	"slices"
	"syscall"
)

// A pairStrike injects a fault while a owns the VIPs and b is the standby, and returns a function that ends it.
type pairStrike func(p *lab, a, b *node) (mend func())

// pairFault is a fault of a pair, and what must happen in it.
type pairFault struct {
	name   string // becomes part of paths in YAML, so it has no comma
	strike pairStrike
	serves serving // during the fault, for the clients; the same director serves afterwards
	// No beacons pass, so both may serve until just after the repair. The probes see that during the
	// fault only if they reach both.
	split     bool
	noGateway bool // the client behind it cannot be served
	mirrored  bool // another fault does the same to the owner
	hitsAll   bool // both directors stop serving
}

type serving int

const (
	ownerStays serving = iota
	standbyTakesOver
	bothServe
)

var (
	ownerLost = pairFault{name: "the owner's host is lost", strike: ofOwner(powerCut), serves: standbyTakesOver}
	walled    = pairFault{name: "a firewall drops the cluster port", strike: func(p *lab, _, _ *node) func() { return p.firewall() }}
	separated = pairFault{name: "isolated but for the gateway", strike: separate(bySwitch)}
	ownerDeaf = pairFault{name: "the owner receives nothing", strike: ofOwner(deafened), serves: standbyTakesOver, split: true}

	ownerKilled  = pairFault{name: "kill -9", strike: ofOwner(killed), serves: standbyTakesOver}
	ownerStopped = pairFault{name: "SIGSTOP", strike: ofOwner(stopped), serves: standbyTakesOver}
)

var pairFaults = []pairFault{
	ownerLost,
	{name: "the owner's cable is pulled", strike: ofOwner(unplugged), serves: standbyTakesOver},
	{name: "the standby's host is lost", strike: ofStandby(powerCut), mirrored: true},
	ownerKilled,
	ownerStopped,
	walled,
	{name: "owner to standby lost on all paths", strike: ownerUnheard, serves: standbyTakesOver},
	{name: "standby to owner lost on all paths", strike: func(p *lab, a, b *node) func() { return ownerUnheard(p, b, a) }, mirrored: true},
	separated,
	{name: "isolated and not routed", strike: separate(bySwitch, byGateway), serves: bothServe, split: true},
	{name: "the owner is cut off with carrier", strike: ofOwner(walledIn), serves: standbyTakesOver, split: true},
	ownerDeaf,
	{name: "the standby receives nothing", strike: ofStandby(deafened), split: true, mirrored: true},
	{name: "the gateway is dead", strike: withoutGateway(), noGateway: true},
	{name: "the gateway and the standby are dead", strike: withoutGateway(ofStandby(powerCut)), noGateway: true, mirrored: true},
	{name: "the gateway and the owner are dead", strike: withoutGateway(ofOwner(powerCut)), serves: standbyTakesOver, noGateway: true},
	{name: "the standby boots alone", strike: bootsAlone, serves: standbyTakesOver, hitsAll: true},
	{name: "planned stop of the owner", strike: ofOwner(terminated), serves: standbyTakesOver},
}

func ofOwner(strike func(*lab, *node) func()) pairStrike {
	return func(p *lab, a, _ *node) func() { return strike(p, a) }
}

func ofStandby(strike func(*lab, *node) func()) pairStrike {
	return func(p *lab, _, b *node) func() { return strike(p, b) }
}

func unplugged(l *lab, n *node) func() {
	l.net().Cable(n.ns, false)
	return func() { l.net().Cable(n.ns, true) }
}

func powerCut(l *lab, n *node) func() {
	plug := unplugged(l, n)
	n.kill(syscall.SIGKILL)
	return func() { plug(); n.start() }
}

func terminated(_ *lab, n *node) func() {
	n.kill(syscall.SIGTERM)
	return n.start
}

func deafened(l *lab, n *node) func() { return l.drop("oifname " + n.ns) }

func walledIn(l *lab, n *node) func() { return l.drop("oifname "+n.ns, "iifname "+n.ns) }

func ownerUnheard(p *lab, a, b *node) func() {
	return p.drop(p.oneWay(a, b, bySwitch, byGateway)...)
}

func separate(paths ...beaconPath) pairStrike {
	return func(p *lab, _, _ *node) func() { return p.drop(p.bothWays(paths...)...) }
}

// withoutGateway injects the other faults after the gateway has died, and ends them first.
func withoutGateway(others ...pairStrike) pairStrike {
	return func(p *lab, a, b *node) func() {
		p.net().Cable(p.gateway, false)
		mends := []func(){func() { p.net().Cable(p.gateway, true) }}
		for _, strike := range others {
			mends = append(mends, strike(p, a, b))
		}
		return func() {
			for _, mend := range slices.Backward(mends) {
				mend()
			}
		}
	}
}

func bootsAlone(p *lab, a, b *node) func() {
	boot := powerCut(p, b)
	mend := powerCut(p, a)
	boot()
	return mend
}
