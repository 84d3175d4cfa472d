package director

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
)

func TestTrackedFaultWakesTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var woken atomic.Bool
		tracker := track.New(track.Config{Objects: []track.Object{{File: filepath.Join(t.TempDir(), "missing")}}})
		startStandby(t, memkernel.New(), &routedPath{}, &fakeConnections{}, func(c *Config) {
			c.Tracker, c.GroupsChanged = tracker, func() { woken.Store(true) }
		})
		time.Sleep(5 * time.Second)
		synctest.Wait()
		woken.Store(false)
		go func() { _ = tracker.Run(t.Context()) }()
		synctest.Wait()
		if !woken.Load() {
			t.Error("the cluster learns of the fault only at its next renewal")
		}
	})
}
