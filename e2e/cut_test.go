package e2e_test

import (
	"fmt"
	"strings"
	"sync"
)

// way is one direction of a link between two nodes.
type way struct{ from, to *node }

// cut drops all frames in the given directions on the bridge, and returns a function that restores
// them. A lab can have one cut at a time.
func (l *lab) cut(ways ...way) (mend func()) {
	l.t.Helper()
	var frames []string
	for _, w := range ways {
		frames = append(frames, fmt.Sprintf("iifname %s oifname %s", w.from.ns, w.to.ns))
	}
	return l.drop(frames...)
}

// blockChecks drops what the directors themselves send to the given addresses, but not what they
// forward. A lab can have either this or one cut at a time.
func (l *lab) blockChecks(servers []string, directors ...*node) (mend func()) {
	l.t.Helper()
	var frames []string
	for _, n := range directors {
		frames = append(frames, fmt.Sprintf("ip saddr %s ip daddr { %s }", n.address, strings.Join(servers, ", ")))
	}
	return l.drop(frames...)
}

// drop drops the frames that match any of the nft expressions, in place of an earlier cut.
func (l *lab) drop(frames ...string) (mend func()) {
	l.t.Helper()
	l.net().Cut(frames...)
	var once sync.Once
	mend = func() { once.Do(func() { l.net().Cut() }) }
	l.t.Cleanup(mend) // the lab may outlast a subtest
	return mend
}

// apart returns both directions of the links between a node and others.
func apart(n *node, in, out bool, others ...*node) (ways []way) {
	for _, o := range others {
		if in {
			ways = append(ways, way{o, n})
		}
		if out {
			ways = append(ways, way{n, o})
		}
	}
	return ways
}

// cutFromAll cuts a node off from all other nodes, but not from the clients.
func cutFromAll(in, out bool) func(*lab, *node) func() {
	return func(l *lab, owner *node) func() { return l.cut(apart(owner, in, out, l.others(owner)...)...) }
}

// cutFromOne cuts a node off from the other node with index i.
func cutFromOne(i int) func(*lab, *node) func() {
	return func(l *lab, owner *node) func() { return l.cut(apart(owner, true, true, l.others(owner)[i])...) }
}

// cutRing leaves only one direction of each of three links, so that they form a ring.
func cutRing(l *lab, _ *node) func() {
	var ways []way
	for i, n := range l.nodes {
		ways = append(ways, way{n, l.nodes[(i+1)%len(l.nodes)]})
	}
	return l.cut(ways...)
}
