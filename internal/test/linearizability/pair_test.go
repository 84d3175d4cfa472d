package linearizability

import (
	"net"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink"
)

// pairFaults are the faults of a pair. The third node is nil.
var pairFaults = []fault{
	{"kill the leader", func(r *round, leader, a, _ *node) { r.survive(a, leader) }},
	{"kill the follower", func(r *round, leader, a, _ *node) { r.survive(leader, a) }},
	{"kill both, and boot each alone", func(r *round, leader, a, _ *node) {
		r.write(leader) // the follower may not learn of the commit
		kill(leader, a)
		a.start()
		r.awaitAlone(a, a)
		kill(a)
		leader.start()
		r.awaitAlone(leader, leader)
		a.start()
	}},
	{"split", func(r *round, leader, a, _ *node) {
		r.isolate("on", leader, a) // the gateway does not route between them, so both serve
		r.awaitAlone(leader, leader)
		r.awaitAlone(a, a)
		r.isolate("off", leader, a)
	}},
	{"block the cluster port", func(r *round, leader, a, _ *node) {
		route := &netlink.Route{Type: syscall.RTN_BLACKHOLE, Dst: netlink.NewIPNet(net.ParseIP(leader.address))} // the frames still pass, so one serves
		a.route(netlink.RouteAdd, route)
		r.awaitAlone(leader, leader, a)
		r.awaitAlone(a, leader, a)
		a.route(netlink.RouteDel, route)
	}},
	{"fill both disks, and kill both", fillAndKill},
	{"boot the follower read-only, and kill the leader", func(r *round, leader, a, _ *node) {
		kill(a)
		a.remount(syscall.MS_RDONLY)
		a.start()
		r.survive(a, leader)
		a.remount(0)
	}},
	{"transfer to each node", func(r *round, leader, a, _ *node) { r.transfer(a, leader) }},
}

func (r *round) survive(survivor, victim *node) {
	kill(victim)
	r.awaitAlone(survivor, survivor)
	victim.start()
}

func kill(nodes ...*node) {
	for _, n := range nodes {
		n.signal(syscall.SIGKILL)
	}
	for _, n := range nodes {
		n.awaitExit(-1)
	}
}

// awaitAlone waits until a read from n says that one of the servers serves alone, and a write is refused.
func (r *round) awaitAlone(n *node, servers ...*node) {
	r.t.Helper()
	r.await("a marked read and a refused write on "+n.name, func() bool {
		alone := r.try(n, request{verb: read}).alone
		return slices.ContainsFunc(servers, func(s *node) bool { return s.name == alone }) &&
			r.try(n, request{verb: edit, id: r.clients.newID()}).outcome == refused
	})
}

// readsAheadInTime checks the times of the reads that may show uncommitted writes. None shows a write before its request,
// and a marked one has every revision that was acknowledged before it began, unless it is also marked as outdated.
func readsAheadInTime(history []operation) bool {
	for _, r := range history {
		if r.out.ahead && slices.ContainsFunc(history, func(o operation) bool {
			misses := r.out.alone != "" && !r.out.outdated && !o.out.ahead && o.end < r.begin && o.out.revision > r.out.revision
			foresees := o.out.changed && o.out.outcome != repeated && o.out.revision == r.out.revision && o.begin > r.end
			return misses || foresees
		}) {
			return false
		}
	}
	return true
}

// postponeReadsAhead moves these reads to the end, one after another: the table that each shows must be committed by then.
func postponeReadsAhead(history []operation) {
	var end int64
	for _, o := range history {
		end = max(end, o.end)
	}
	for i := range history {
		if o := &history[i]; o.out.ahead {
			o.begin, o.end, end = end+1, end+2, end+2
		}
	}
}

// withForgetfulRead makes the last marked read show the empty table, which is right for a stale read.
func withForgetfulRead(history []operation) {
	for i, o := range slices.Backward(history) {
		if o.out.alone != "" {
			history[i].out.revision, history[i].out.value = 0, ""
			return
		}
	}
}
