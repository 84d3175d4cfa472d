package reconcile

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// unapplied holds the objects of the desired table that the kernel does not have as desired, by
// service and address. The zero address is the service itself, and a nil map means the whole
// service. Applying such an object later does not count as a repair of drift.
type unapplied map[ipvs.ServiceKey]map[netip.AddrPort]bool

func (u unapplied) add(c ipvs.Change) {
	objects, there := u[c.Key]
	switch {
	case c.Op == ipvs.AddService:
		u[c.Key] = nil
		return
	case !there:
		objects = map[netip.AddrPort]bool{}
		u[c.Key] = objects
	case objects == nil:
		return
	}
	address, _ := c.Target()
	objects[address] = true
}

func (u unapplied) has(c ipvs.Change) bool {
	objects, there := u[c.Key]
	address, _ := c.Target()
	return there && (objects == nil || objects[address])
}

// services returns the number of the operator's services that could not be added.
func (u unapplied) services() (n int) {
	for k, objects := range u {
		if objects == nil && !k.IsInternal() {
			n++
		}
	}
	return n
}

// repair applies the plan of a scan. Services that the loop has changed since the scan began stay
// as they are.
func (l *Loop) repair(ctx context.Context, found *scan, o *outcome) {
	o.full, o.ticket = true, found.ticket
	defer func() {
		l.schedule.planScan(len(l.applied.refused) > 0 || l.applied.conflict || !l.applied.known, l.interval, found.took, l.jitter)
	}()
	l.applied.unusable = unusable(found.err)
	if found.err != nil {
		l.applied.refused = []fault.Fault{refusalOf(fault.Kernel, "table", fmt.Errorf("read the kernel's table: %w", found.err))}
		l.applied.conflict, l.scanPending = true, false
		return
	}
	before := l.applied
	if !before.known {
		l.applied.table = found.desired.Table
	}
	want := found.desired
	want.Table = l.applied.table
	if len(found.toReplan) > 0 {
		found.replan(want.Table, l.ownership.owned, l.exclusive && want.Revision > 0)
	}
	unsupported := found.prune()
	found.sortAdditions(want.Table)
	modified := func(k ipvs.ServiceKey) bool { return found.modified[k] }
	l.applied.foreign, l.applied.lastRead, l.applied.traffic = found.plan.Foreign, found.read, found.traffic
	l.applied.failing, l.applied.unapplied = map[ipvs.ServiceKey]bool{}, unapplied{}
	l.applied.refused = slices.DeleteFunc(slices.Clone(before.refused), func(r fault.Fault) bool { return !modified(r.Service) })
	for k := range found.modified {
		if before.failing[k] {
			l.applied.failing[k] = true
		}
		if objects, there := before.unapplied[k]; there {
			l.applied.unapplied[k] = objects
		}
	}

	l.reconcileSysctls(want.Table)
	a, ownershipErr := l.write(ctx, want, found.plan.Changes, found.plan.NewlyOwned)
	for _, c := range a.done {
		l.weights.forget(c.Key)
	}
	for _, c := range unsupported {
		a.refuse(c, errUnsupported)
		l.applied.failing[c.Key] = true
		l.applied.unapplied.add(c)
	}
	l.applied.written = found.unseenWrites(before.written)
	l.applied.written.add(a.done)
	l.applied.written.add(unsupported)
	again := repeated(before.written, a.done)
	timed, timeoutsErr := l.reconcileTimeouts(ctx, want.Table.Timeouts())

	l.applied.refused = append(l.applied.refused, a.refused...)
	if ownershipErr != nil {
		l.applied.refused = append(l.applied.refused, refusalOf(fault.Disk, "ownership record", ownershipErr))
	}
	if timeoutsErr != nil && usesIPVS(want.Table) {
		l.applied.refused = append(l.applied.refused, refusalOf(fault.Refused, "timeouts", timeoutsErr))
		l.applied.unapplied.add(ipvs.Change{Op: ipvs.SetTimeouts})
	}
	l.applied.known = !a.stalled
	done := a.done
	if timed {
		done = append(slices.Clip(done), ipvs.Change{Op: ipvs.SetTimeouts})
	}
	l.countDrift(before, found, done, again)
	if len(again) > 0 {
		l.verifyLater(before, again)
	}
	slices.SortStableFunc(l.applied.refused, fault.Fault.Compare)
	l.applied.conflict = a.conflict || l.scanPending
}

// verifyLater requests a scan that shows whether the kernel keeps the edits in again. Until then,
// objects that failed before stay in the list of errors.
func (l *Loop) verifyLater(before appliedState, again []ipvs.Change) {
	l.scanPending = true
	objects := map[fault.Subject]bool{}
	for _, c := range again {
		objects[subjectOf(c)] = true
	}
	for _, r := range before.refused {
		if objects[r.Subject] {
			l.applied.refused = append(l.applied.refused, r)
			l.applied.failing[r.Service] = true
		}
	}
}

// countDrift counts and logs the changes that repaired drift, that is, changes by other programs.
// Changes that could not be applied before are not drift. The edits in again may be settings that
// the kernel does not keep. They count after the next scan, if it finds them in place.
func (l *Loop) countDrift(before appliedState, found *scan, done, again []ipvs.Change) {
	l.unverified = unverified{edits: again}
	if !before.known {
		if len(done) > 0 {
			l.log.Info("wrote the table to the kernel", "changes", len(done))
		}
		return
	}
	later := writtenBy(again)
	names := found.verifiedDrift
	for _, c := range done {
		switch {
		case before.unapplied.has(c):
		case later.matches(c):
			l.unverified.drift = append(l.unverified.drift, c)
		default:
			names = append(names, c)
		}
	}
	if len(names) > 0 {
		details := []any{"objects", len(names), "changes", names[:min(len(names), loggedObjects)]}
		if i := slices.IndexFunc(names, func(c ipvs.Change) bool { return c.Op == ipvs.AddService && !c.Key.IsInternal() }); i >= 0 {
			l.restored = Restored{Service: l.applied.table.WrittenKey(names[i].Key), Last: time.Now(), Before: l.restored.Last}
			details = append(details, "hint", "kube-proxy in IPVS mode deletes the services whose addresses are not in its ipvs.excludeCIDRs")
		}
		l.log.Warn("another program changed the kernel's table; repaired", details...)
	}
	l.drifted += len(names)
}
