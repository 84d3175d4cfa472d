package reconcile

import (
	"context"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// reconcileDaemons makes the sync daemons match the role and the sync settings of d, and counts
// repaired drift.
func (l *Loop) reconcileDaemons(ctx context.Context, d Desired) {
	want := syncd.Want(d.Role, d.Table, d.Cluster, d.Interface)
	settled := l.applied.known && l.applied.daemonStatus.Err == nil && l.applied.daemonStatus.Again.IsZero() &&
		slices.Equal(want, l.applied.wantedDaemons)
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	status := l.syncer.Reconcile(ctx, want)
	l.applied.daemonsTried, l.applied.role, l.applied.daemonsNeeded = true, d.Role, usesIPVS(d.Table)
	l.applied.wantedDaemons, l.applied.daemonStatus = want, status
	l.schedule.planDaemonCheck(status, l.interval, l.jitter)
	if status.Started+status.Stopped == 0 {
		return
	}
	if settled {
		l.drifted += max(status.Started, status.Stopped)
		l.log.Warn("another program changed the sync daemons; repaired", "daemons", status.Daemons)
	} else {
		l.log.Info("sync daemons changed", "daemons", status.Daemons)
	}
}

// newestDesired returns the newest value and its number. Set must have been called.
func (l *Loop) newestDesired() (Desired, uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return *l.desired, l.version
}

// applyNewestRole applies the newest role between the batches of a long round, and the steps of an
// earlier role that were waiting, so that a failover does not wait for a large table. It uses the
// sync settings of d, whose table is being written, because the kernel may not support those of the
// newest table yet.
//
// The first backup daemon waits for the whole table, because it binds the connections that it
// receives only to services that exist.
func (l *Loop) applyNewestRole(ctx context.Context, d Desired) {
	newest, number := l.newestDesired()
	again := l.applied.daemonStatus.Again
	waits := again.IsZero() || time.Now().Before(again)
	if ctx.Err() != nil || l.applied.daemonsTried && newest.Role == l.applied.role && waits || !l.applied.daemonsTried && newest.Role == syncd.Standby {
		return
	}
	newest.Table = d.Table
	l.reconcileDaemons(ctx, newest)
	if ctx.Err() == nil {
		l.publishRole(number)
	}
}
