package command

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

// TestKindsOfHooksDoNotWaitForEachOther starts one command of each kind, none of which ends.
func TestKindsOfHooksDoNotWaitForEachOther(t *testing.T) {
	c, _ := newClient(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for _, env := range [][]string{
		{"IPVS_HA_STATE=down", "IPVS_HA_SERVICE=tcp://10.9.0.100:80"},
		{"IPVS_HA_FIFO=/run/fifo"},
		{"IPVS_HA_STATE=active"},
		{"IPVS_HA_STATE=active", "IPVS_HA_GROUP=a"},
		{"IPVS_HA_STATE=active", "IPVS_HA_GROUP=b"},
	} {
		started := filepath.Join(t.TempDir(), "started")
		running.Go(func() { _ = c.Tell(ctx, "sh", []string{`touch "$0"; sleep 100`, started}, env) })
		for _, err := os.Stat(started); err != nil; _, err = os.Stat(started) {
			if time.Sleep(10 * time.Millisecond); ctx.Err() != nil {
				t.Fatalf("the command with %s has not started", env)
			}
		}
	}
}
