package reconcile

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipvs-ha/ipvs-ha/kernel/memkernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// TestBackup: the private daemon runs only on request, beside a master, and never takes the place of a role's.
func TestBackup(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		k := memkernel.New()
		l, stop := runLoop(t, Config{Kernel: k, Interfaces: interfaces{"eth0": 2}, DataDir: dir})
		defer stop()
		d := desired(t, 1, manyServices(1)...)
		for i, step := range []struct {
			role    syncd.Role
			after   time.Duration
			backup  string // the interface that Backup returns; "" = it is not called
			running string
		}{
			{syncd.Standby, time.Second, "eth0", "backup eth0"},
			{syncd.Active, time.Second, "eth0", "master eth0, backup eth0"},
			{syncd.Active, syncd.FlushTime, "", "master eth0"},
			{syncd.Active, time.Second, "lo", "master eth0, backup lo"},
			{syncd.Standby, time.Second, "", "master eth0, backup eth0"},
			{syncd.Active, time.Second, "", "master eth0, backup eth0"},
			{syncd.Active, time.Minute, "lo", "master eth0, backup lo"},
			{syncd.Active, privateTime + DefaultDriftInterval, "", "master eth0"},
		} {
			d.Role = step.role
			l.Set(d)
			time.Sleep(step.after)
			synctest.Wait()
			if step.backup != "" {
				if got, err := l.Backup(t.Context()); err != nil || got.Interface != step.backup {
					t.Fatalf("step %d: %+v, %v", i, got, err)
				}
			}
			daemons, _ := k.Daemons(t.Context())
			var running []string
			for _, d := range daemons {
				running = append(running, fmt.Sprint(d.State, " ", d.Interface))
			}
			s := l.Status()
			if strings.Join(running, ", ") != step.running || len(s.Daemons) != strings.Count(step.running, "eth0") || s.DriftRepaired != 0 {
				t.Fatalf("step %d: %v, want %s; %+v", i, running, step.running, s)
			}
		}
	})
}

type backupOnly struct{ interfaces }

func (backupOnly) BackupOnly() bool { return true }

func TestBackupStopsNoForwarding(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l, stop := runLoop(t, Config{Kernel: memkernel.New(), Interfaces: backupOnly{interfaces{"eth0": 2}}, DataDir: dir})
		defer stop()
		d := desired(t, 1, manyServices(1)...)
		d.Role = syncd.Active
		l.Set(d)
		synctest.Wait()
		if _, err := l.Backup(t.Context()); !errors.Is(err, syncd.ErrBackupOnly) || !l.Status().Converged {
			t.Errorf("%v; %+v", err, l.Status())
		}
	})
}
