package agent_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

func TestStandbyRecordsFaultsWithoutReceiver(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	nodes := startConfigured(t, func(cfg *configs.Config) {
		cfg.Track = []configs.Tracked{{File: filepath.Join(dir, cfg.Node), Absent: true}}
	}, memkernel.New(), memkernel.New(), nil)
	standby := nodes[0]
	if standby.fullStatus(t).Leader == standby.name {
		standby = nodes[1]
	}
	file := filepath.Join(dir, standby.name)
	expect := func(kind string, err error) {
		if err != nil {
			t.Fatal(err)
		}
		await(t, kind, func(ctx context.Context) error {
			events, err := standby.client.Events(ctx, api.EventQuery{Node: standby.name})
			if !slices.ContainsFunc(events.Events, func(e api.Event) bool { return e.Kind == kind && strings.Contains(e.Cause, file) }) {
				return fmt.Errorf("%+v, %v", events, err)
			}
			return nil
		})
	}
	expect("fault", os.WriteFile(file, nil, 0o600))
	expect("fault-ended", os.Remove(file))
}
