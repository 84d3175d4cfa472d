//lint:file-ignore SA1019 These tests use what 9b261cd has and 0d464c9 lacks, so that no recorded API guards it.

package compat_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

func TestCompatDeprecatedConstants(t *testing.T) {
	limits := [3]int{ipvs.MaxCommand, cluster.MaxCommand, ipvs.MaxRequest}
	if want := [3]int{fsm.MaxCommandSize, fsm.MaxCommandSize, api.MaxRequest}; limits != want {
		t.Errorf("the deprecated limits are %v, but those in force are %v", limits, want)
	}
	got := fmt.Sprint(
		[]cluster.Rise{cluster.Succession, cluster.Handover, cluster.Timers, cluster.Resumption},
		[]cluster.Fall{cluster.Given, cluster.Unheard, cluster.Stalled, cluster.Deposed, cluster.Stopped},
		cluster.MaxClass, cluster.MaxPreference, syncd.BackupDelay)
	if want := "[succession handover timers resumption] [given unheard stalled deposed stopped] 127 100 100ms"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestCompatConfigsError(t *testing.T) {
	err := parseTable([]byte("services: []\nnonsense: 1"))
	if e, ok := errors.AsType[*configs.Error](err); !ok || e.Line != 2 || e.Path != "nonsense" {
		t.Errorf("got %v, want a *configs.Error for line 2", err)
	}
}

func TestCompatLongCommit(t *testing.T) {
	c, err := configs.Parse([]byte(`{node: d1, cluster: {name: lb, address: 192.0.2.1, expect: 1,
  timing: {lease: 10s, heartbeat: 30s, election: 30s, leader_lease: 12s, transport: 30s, commit: 30s}}}`), "file")
	if got := c.Cluster.Timings().Commit; err != nil || got != 30*time.Second {
		t.Errorf("commit %s, error %v", got, err)
	}
}
