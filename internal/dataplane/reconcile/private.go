package reconcile

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// privateTime is how long the private daemon stays after the last call of Backup. The kernel logs each start and stop.
const privateTime = 2 * time.Minute

// Backup returns a running backup daemon, through which the caller can change this kernel's connections. On a director
// that runs only the master daemon, the Loop starts a private one for some time; see syncd.Private.
func (l *Loop) Backup(ctx context.Context) (backup ipvs.Daemon, err error) {
	asked := false
	err = l.wait(ctx, "wait for a backup daemon", func() (bool, error) {
		for _, d := range l.status.Daemons {
			if d.State == ipvs.Backup {
				backup = d
				return true, nil
			}
		}
		if !asked {
			asked = true
			l.backupAsked = time.Now()
			l.wake.Send()
		}
		backup = l.private.Daemon
		return backup != (ipvs.Daemon{}) || l.private.Err != nil, l.private.Err
	})
	return backup, err
}

// planPrivate makes the next round start or stop the private daemon, if the wish for it has changed.
func (l *Loop) planPrivate() {
	l.mu.Lock()
	wanted := time.Since(l.backupAsked) < privateTime
	l.mu.Unlock()
	if wanted != l.wantsPrivate {
		l.wantsPrivate = wanted
		l.syncer.WantPrivate(wanted)
		l.schedule.nextDaemonCheck = time.Now()
	}
}
