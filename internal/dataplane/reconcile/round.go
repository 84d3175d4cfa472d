package reconcile

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// Limits for scans and for a kernel that does not respond.
const (
	readTimeout  = 10 * time.Minute // for the whole table; package kernel has a shorter timeout for each reply
	applyTimeout = 30 * time.Second // for a batch of changes, the timeouts or the daemons
	// scanPauseFactor is the shortest pause between two scans, as a multiple of the duration of a
	// scan. Scans of a large table would otherwise use most of the CPU.
	scanPauseFactor = 10
	// scanRestFactor is the pause after each part of a background scan, as a multiple of the
	// duration of the part.
	scanRestFactor = 3
	loggedObjects  = 5 // number of objects named in one log message
)

// appliedState is the content of the kernel according to the loop's last scan and its writes since.
type appliedState struct {
	known     bool                     // false: the kernel must be scanned before the loop writes to its table
	table     ipvs.Table               // desired table that was applied last
	failing   map[ipvs.ServiceKey]bool // services that are not as desired; the next repair tries them again
	unapplied unapplied                // objects of these services that are not as desired
	conflict  bool                     // the kernel is not entirely as assumed; a scan is needed
	unusable  bool                     // the last scan could not use IPVS at all, which is the cause of all other faults
	refused   []fault.Fault            // errors of the last repair
	foreign   []ipvs.ServiceKey        // foreign services at the last repair
	written   written                  // additions and edits by the last repair and since
	lastRead  time.Time                // when the scan of the last repair had read the kernel; zero before the first
	traffic   ipvs.Traffic             // counters at lastRead
	needs     needs                    // of the table for which the sysctls were set last
	tuned     map[sysctl]bool          // sysctls that have had the wanted value since the last repair
	warnings  []fault.Fault            // sysctls that could not be set
	unfit     []fault.Fault            // see Rules.Faults
	timeouts  ipvs.Timeouts            // as last read for Rules
	// mayStay says that the kernel has lost the servers that persistent_clients: stay takes out.
	mayStay bool

	daemonsTried  bool // the syncer has been called; the fields below belong to its last call
	role          syncd.Role
	wantedDaemons []ipvs.Daemon // for that role
	daemonStatus  syncd.Status  // result of the call
	daemonsNeeded bool          // there are services, whose connections must be synchronised
}

// daemonFault returns why the sync daemons are not as desired.
func (b *appliedState) daemonFault() error {
	if !b.daemonsNeeded || b.unusable {
		return nil
	}
	return b.daemonStatus.Err
}

// openServices returns the services whose state the next scan will show. It returns false if the
// state of other services is unknown too, or if the list is too long to build in every round.
func (b *appliedState) openServices() (open map[ipvs.ServiceKey]bool, known bool) {
	if !b.known || !b.conflict || len(b.failing)+len(b.unapplied) > MaxListed {
		return nil, false
	}
	open = maps.Clone(b.failing)
	for k := range b.unapplied {
		open[k] = true
	}
	return open, !open[ipvs.ServiceKey{}] && !slices.ContainsFunc(b.refused, concernsTable)
}

// concernsTable reports whether r concerns the whole table.
func concernsTable(r fault.Fault) bool { return r.Service == ipvs.ServiceKey{} }

// round makes the kernel match d. It never waits for a scan: scans run in the background, and a
// later round gets the result as found, which is nil if no scan has finished.
//
// If the state of the kernel is known, round applies the difference between the last table and that
// of d, and repairs the other services from found. If the state is unknown, the table is not
// written before a scan. requested demands a scan, and ticket is the number of the newest request.
// outcome.full reports a finished scan and outcome.ticket the requests that it covers.
//
// Services come before sync daemons, because a backup daemon binds the connections that it receives
// only to services that exist. If no daemon may run, the daemons come first, because the kernel
// refuses destinations of a different address family while one is running. Between the batches of a large
// table, the newest role is applied.
func (l *Loop) round(ctx context.Context, d Desired, found *scan, requested bool, ticket uint64) outcome {
	if found != nil && found.err != nil && usesIPVS(found.desired.Table) && !usesIPVS(d.Table) {
		found, l.scanPending = nil, true // the error may not count for d
	}
	d.Table = l.withStandIns(ctx, d.Table, found != nil && found.err == nil)
	now, scanned := time.Now(), found != nil
	want := syncd.Want(d.Role, d.Table, d.Cluster, d.Interface)
	run := len(want) > 0
	changed := !l.applied.daemonsTried || !slices.Equal(want, l.applied.wantedDaemons) ||
		usesIPVS(d.Table) != l.applied.daemonsNeeded
	daemons := changed || l.applied.known && scanned || !l.schedule.nextDaemonCheck.IsZero() && !now.Before(l.schedule.nextDaemonCheck)
	if !l.applied.known && l.applied.daemonStatus.Err == nil { // otherwise the kernel has just refused the daemons
		daemons = true
	}
	firstBackup := !l.applied.known && !scanned && !l.applied.daemonsTried && d.Role == syncd.Standby // see applyNewestRole
	var o outcome
	l.extendRules(ctx, d)
	if daemons && !run {
		l.reconcileDaemons(ctx, d)
	}
	if scanned && !l.applied.known {
		l.applyNewestRole(ctx, d)
		l.repair(ctx, found, &o)
		found = nil
	}
	if l.applied.known && !l.applyDifference(ctx, d, found) {
		found = nil // the kernel stopped responding; a new scan is needed
	}
	if found != nil {
		l.applyNewestRole(ctx, d)
		l.repair(ctx, found, &o)
	}
	// A loop that is stopping may have left out writes.
	if ctx.Err() == nil {
		l.letClientsStay()
	}
	if daemons && run && !firstBackup {
		latest := d
		newest, _ := l.newestDesired()
		latest.Role = newest.Role
		l.reconcileDaemons(ctx, latest)
	}
	l.setLastWeights(ctx, d)
	if l.scanPending {
		o.full = false // the next scan completes the request
	}
	switch {
	case l.scanning != nil:
	case l.scanPending && !requested && now.Before(l.schedule.earliestRescan):
		l.schedule.nextScan = l.schedule.earliestRescan
	case l.scanPending, !l.applied.known && !scanned: // a failed scan is retried on schedule
		l.startUrgentScan(ctx, d, ticket)
	case l.applied.known && !scanned && !changed && (requested || !now.Before(l.schedule.nextScan)):
		if l.applied.conflict || slices.ContainsFunc(l.applied.refused, concernsTable) {
			l.startUrgentScan(ctx, d, ticket) // the status reports an error until the scan is done
		} else {
			l.startBackgroundScan(ctx, d, ticket)
		}
	}
	b := &l.applied
	o.served, o.tried = o.full || !b.lastRead.IsZero(), o.full || b.known && !b.conflict
	o.drift, l.drifted = l.drifted, 0
	o.conflict, o.foreign, o.read = b.conflict || !b.known, b.foreign, b.lastRead
	o.absent, o.traffic = b.unapplied.services(), b.traffic
	if o.refused, o.warnings = withoutNudge(b.refused); !b.unusable {
		o.warnings = append(o.warnings, b.warnings...)
	}
	o.refused = asWritten(d.Table, o.refused)
	o.open, o.known = b.openServices()
	l.trimRules(&o)
	o.daemons, o.daemon = b.daemonStatus.Daemons, b.daemonFault()
	return o
}

// applyDifference applies the difference between the last desired table and that of d, without
// reading the kernel. It requests an urgent scan if the kernel refuses a change or is not as
// assumed, or if d changes a service that is failing. It returns false if the kernel stopped
// responding, because its state is then unknown.
func (l *Loop) applyDifference(ctx context.Context, d Desired, found *scan) (known bool) {
	from, want := l.applied.table, d.Table
	changes := changesBetween(from, want)
	inProgress := l.scanning // if urgent, its plan will cover failing services
	if inProgress != nil && !inProgress.urgent {
		inProgress = nil
	}
	conflict := false
	changes = slices.DeleteFunc(changes, func(c ipvs.Change) bool {
		failing := l.applied.failing[c.Key]
		if failing {
			l.applied.unapplied.add(c)
			l.applied.conflict = true
			conflict = !inProgress.markForReplan(c.Key) && !found.markForReplan(c.Key) || conflict
		}
		return failing
	})
	for _, s := range []*scan{l.scanning, found} {
		s.markModified(changes)
	}
	l.applied.table = want
	var added []ipvs.ServiceKey
	for _, c := range changes {
		if c.Op == ipvs.AddService {
			added = append(added, c.Key)
		}
	}
	// The sysctls come first: the kernel ends the connections of a server only if expire_nodest_conn is set when it leaves.
	l.followNeeds(want)
	var a applyResult
	var err error
	if len(changes) > 0 { // without changes, a failed write of the ownership record waits for the next repair
		a, err = l.write(ctx, d, changes, added)
		l.applied.written.add(a.done)
	}
	first := usesIPVS(want) && !usesIPVS(from)
	if first || from.Timeouts() != want.Timeouts() {
		if _, err := l.reconcileTimeouts(ctx, want.Timeouts()); err != nil {
			l.applied.unapplied.add(ipvs.Change{Op: ipvs.SetTimeouts})
			conflict = true
		}
	}
	if a.stalled {
		l.applied.known, l.applied.refused, l.scanPending = false, a.refused, true
		l.cancelScan()
		return false
	}
	if conflict || err != nil || len(a.refused) > 0 || a.conflict {
		l.conflictFound()
	}
	return true
}

// write records the services in added as owned and then carries out changes. It notes the changes
// that were not applied. The error is that of the ownership record.
func (l *Loop) write(ctx context.Context, d Desired, changes []ipvs.Change, added []ipvs.ServiceKey) (applyResult, error) {
	ready, unrecorded, err := l.recordOwned(changes, added)
	for _, k := range unrecorded {
		l.applied.failing[k] = true
	}
	if len(unrecorded) > 0 {
		for _, c := range changes {
			if l.applied.failing[c.Key] {
				l.applied.unapplied.add(c)
			}
		}
	}
	a := l.apply(ctx, d, ready)
	l.recordDeleted(a.done)
	for _, k := range a.failing {
		l.applied.failing[k] = true
	}
	for _, c := range a.unapplied {
		l.applied.unapplied.add(c)
	}
	return a, err
}

// recordOwned records keys as owned and returns the changes that may be carried out. If the record
// cannot be written, these are the changes to other services, and recordOwned returns the keys that
// are not owned and the error.
func (l *Loop) recordOwned(changes []ipvs.Change, keys []ipvs.ServiceKey) ([]ipvs.Change, []ipvs.ServiceKey, error) {
	err := l.ownership.add(keys)
	if err == nil {
		return changes, nil, l.ownership.flush()
	}
	keys = slices.DeleteFunc(slices.Clone(keys), func(k ipvs.ServiceKey) bool { return l.ownership.owned[k] })
	unrecorded := map[ipvs.ServiceKey]bool{}
	for _, k := range keys {
		unrecorded[k] = true
	}
	changes = slices.DeleteFunc(slices.Clone(changes), func(c ipvs.Change) bool { return unrecorded[c.Key] })
	return changes, keys, fmt.Errorf("%d services were not added to the kernel: %w", len(keys), err)
}

// recordDeleted removes deleted services from the ownership record. If that fails, the next call of
// recordOwned tries again and reports the error.
func (l *Loop) recordDeleted(done []ipvs.Change) {
	var gone []ipvs.ServiceKey
	for _, c := range done {
		if c.Op == ipvs.DeleteService {
			gone = append(gone, c.Key)
		}
	}
	if err := l.ownership.remove(gone); err != nil {
		l.log.Warn("update the ownership record", "error", err)
	}
}

// reconcileTimeouts sets the timeouts in want if the kernel's differ, and reports whether it did.
func (l *Loop) reconcileTimeouts(ctx context.Context, want ipvs.Timeouts) (changed bool, err error) {
	if want == (ipvs.Timeouts{}) {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	have, err := l.kernel.Timeouts(ctx)
	if err != nil || hasTimeouts(have, want) {
		return false, err
	}
	if err := l.kernel.SetTimeouts(ctx, want); err != nil {
		return false, err
	}
	if have, err = l.kernel.Timeouts(ctx); err == nil && !hasTimeouts(have, want) {
		err = fmt.Errorf("the kernel has timeouts %+v after they were set to %+v", have, want)
	}
	return true, err
}

// hasTimeouts reports whether have matches the timeouts that are set in want.
func hasTimeouts(have, want ipvs.Timeouts) bool {
	return (want.TCP == 0 || have.TCP == want.TCP) &&
		(want.TCPFin == 0 || have.TCPFin == want.TCPFin) &&
		(want.UDP == 0 || have.UDP == want.UDP)
}
