//lint:file-ignore SA1019 The package ipvs keeps its deprecated names.

package compat_test

import (
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestCompatDeprecatedConstants(t *testing.T) {
	limits := [2]int{ipvs.MaxCommand, ipvs.MaxRequest}
	if want := [2]int{fsm.MaxCommandSize, api.MaxRequest}; limits != want {
		t.Errorf("the deprecated limits are %v, but those in force are %v", limits, want)
	}
}

func TestCompatLongCommit(t *testing.T) {
	c, err := configs.Parse([]byte(`{node: d1, cluster: {name: lb, address: 192.0.2.1, expect: 1,
  timing: {lease: 10s, heartbeat: 30s, election: 30s, leader_lease: 12s, transport: 30s, commit: 30s}}}`), "file")
	if got := c.Cluster.Timings().Commit; err != nil || got != 30*time.Second {
		t.Errorf("commit %s, error %v", got, err)
	}
}
