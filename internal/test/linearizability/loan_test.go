package linearizability

import (
	"slices"
	"syscall"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// loneWrites is the number of changes that the clients must get acknowledged while one half is stopped.
const loneWrites = 5

// loanFaults are the faults of a pair with cluster.changes_alone. The third node is nil.
var loanFaults = []fault{
	{"stop each in turn", func(r *round, leader, a, _ *node) {
		r.leaveAlone(a, leader)
		leader.start()
		r.leaveAlone(leader, a)
		a.start()
	}},
	{"stop the follower, kill the survivor, and boot each alone", func(r *round, leader, a, _ *node) {
		r.leaveAlone(leader, a)
		kill(leader)
		a.start()
		r.awaitAlone(a, a)
		kill(a)
		leader.start()
		r.awaitChanges()
		a.start()
	}},
	{"stop the leader, and kill the survivor until it is back", func(r *round, leader, a, _ *node) {
		r.leaveAlone(a, leader)
		kill(a)
		leader.start()
		r.awaitAlone(leader, leader)
		a.start()
	}},
	{"stop both at once", func(r *round, leader, a, _ *node) {
		leader.signal(syscall.SIGTERM)
		a.signal(syscall.SIGTERM)
		for _, n := range r.nodes {
			n.awaitExit(0)
			n.start()
		}
	}},
}

// leaveAlone stops half of a whole pair cleanly. The survivor must then accept changes.
func (r *round) leaveAlone(survivor, leaver *node) {
	r.t.Helper()
	r.roles()
	r.await("the last loan to end", func() bool {
		status, err := survivor.api.Status(r.t.Context())
		return err == nil && !slices.ContainsFunc(status.Nodes, func(n api.NodeStatus) bool {
			return n.Pair == nil || n.Pair.ChangesAlone || n.Pair.Outdated
		})
	})
	leaver.signal(syscall.SIGTERM)
	leaver.awaitExit(0)
	r.awaitChanges()
}

// awaitChanges waits for acknowledged changes whose requests begin after the call.
func (r *round) awaitChanges() {
	r.t.Helper()
	since := r.clients.now()
	r.await("changes while the peer is stopped", func() bool {
		count := 0
		for _, o := range r.clients.history() {
			if o.begin > since && o.out.outcome == done && o.out.changed {
				count++
			}
		}
		return count >= loneWrites
	})
}

func withoutOutdatedMarks(history []operation) {
	for i := range history {
		history[i].out.outdated = false
	}
}
