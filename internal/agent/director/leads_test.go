package director

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/cluster"
)

func TestLeads(t *testing.T) {
	var (
		elected        = cluster.State{IsLeader: true}
		besideLonePeer = cluster.State{IsLeader: true, Pair: cluster.PairState{PeerAlone: true}}
		yielded        = cluster.State{IsLeader: true, Pair: cluster.PairState{PeerAlone: true, PeerOutdated: true}}
		borrower       = cluster.State{IsLeader: true, Pair: cluster.PairState{PeerOutdated: true}}

		standby  = localState{caughtUp: true, eligible: true}
		unfit    = localState{caughtUp: true}
		prepared = localState{caughtUp: true, kernelActive: true}
		leased   = localState{caughtUp: true, hasLease: true}
		owner    = localState{caughtUp: true, eligible: true, kernelActive: true, ownsVIPs: true}
		barred   = localState{caughtUp: true, kernelActive: true, ownsVIPs: true, hasLease: true, barred: true}
	)
	for _, tt := range []struct {
		name  string
		state cluster.State
		self  localState
		want  bool
	}{
		{"a follower", cluster.State{}, standby, false},
		{"an owner that has lost an election", cluster.State{}, owner, false},
		{"a new leader", elected, standby, true},
		{"a leader that has just started", elected, localState{}, true},
		{"an unfit leader", elected, unfit, false},
		{"an unfit leader with the lease", elected, leased, true},
		{"an unfit leader with the master daemon", elected, prepared, true},
		{"a barred leader", elected, barred, false},
		{"a barred owner without a quorum", cluster.State{Holds: true}, barred, false},
		{"elected while the peer serves alone", besideLonePeer, standby, false},
		{"elected at its start while the peer serves alone", besideLonePeer, localState{}, false},
		{"an owner whose peer also serves", besideLonePeer, owner, true},
		{"an owner that has yielded to an outdated peer", yielded, owner, false},
		{"the lease beside an outdated peer that serves", yielded, leased, true},
		{"a leader whose stopped peer has lent its vote", borrower, standby, true},
		{"an owner without a quorum", cluster.State{Holds: true}, owner, true},
		{"a standby that begins to serve alone", cluster.State{Holds: true}, leased, true},
		{"a standby that will serve alone, before its lease", cluster.State{Holds: true}, standby, false},
		{"an owner that stands again", cluster.State{Outlives: true}, owner, true},
		{"an owner during a planned move", cluster.State{Passes: true}, owner, true},
		{"a planned move from a leader that never owned the VIPs", cluster.State{Passes: true}, leased, false},
	} {
		if got := leads(tt.state, tt.self); got != tt.want {
			t.Errorf("%s: leads returns %t, want %t", tt.name, got, tt.want)
		}
	}
}
