package replica

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// rewound is a node whose raft has applied nothing after an early snapshot.
type rewound struct{ beside }

func (rewound) Rewound() bool { return true }

func (rewound) Outdated() (time.Time, bool) { return time.Time{}, false }

func TestEarlySnapshotCountsOnlyAfterCatchingUp(t *testing.T) {
	machine := fsm.New(nil)
	cfg := Config{Node: rewound{beside{machine: machine, d2: &cluster.Member{}}}, Machine: machine}
	table := &ipvs.Document{Services: []ipvs.Service{{Key: ipvs.ServiceMarked(ipvs.IPv4, 7)}}}
	if _, err := New(cfg).Write(t.Context(), api.Write{ID: "a", Wait: api.WaitNone, Replace: table}); err != nil {
		t.Fatal(err)
	}
	restarted := New(cfg)
	if _, err := restarted.Table(t.Context(), true); api.KindOf(err) != api.NoLeader || restarted.State().Revision() != 0 {
		t.Errorf("before it has caught up: revision %d, %v", restarted.State().Revision(), err)
	}
	// The kernel gets this state, so it must not be empty, whatever raft reports.
	if !restarted.CatchUp(t.Context()) || restarted.State().Table().Len() != 1 {
		t.Errorf("after it has caught up: %d services", restarted.State().Table().Len())
	}
}
