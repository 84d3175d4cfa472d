package status

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestReportStretch(t *testing.T) {
	var status api.NodeStatus
	if reportStretch(&status, cluster.State{}, time.Hour); status.Stretch != nil || len(status.Faults) > 0 {
		t.Errorf("a calm follower reports %+v", status)
	}
	s := cluster.Stretch{Length: 2500 * time.Millisecond, Cause: lease.SlowVoters, Since: time.Hour - 7*time.Second, Until: time.Hour + 23*time.Second}
	reportStretch(&status, cluster.State{Stretch: s}, time.Hour)
	if want := (api.Stretch{Lease: 2_500_000, Cause: "slow-voters", Seconds: 7}); *status.Stretch != want {
		t.Errorf("got %+v, want %+v", *status.Stretch, want)
	}
	const want = "the lease is extended to 2.5s, because the other nodes did not answer in time; a failover would take that long; it shrinks in 23s unless that happens again"
	if f := status.Faults[0]; f.Code != "stretched" || f.Severity != api.Note || f.Message != want {
		t.Errorf("got %+v", f)
	}
}
