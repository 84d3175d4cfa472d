package reconcile

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// scan reads the whole kernel and plans the repair. A large table takes seconds, during which the
// loop applies roles and changes. The plan leaves out the services that they modify.
type scan struct {
	desired       Desired                  // state to compare the kernel with
	ticket        uint64                   // number of requested scans when this one began
	urgent        bool                     // started because of a conflict or because the state of the kernel was unknown
	modified      map[ipvs.ServiceKey]bool // services that the loop has written to since the scan began
	toReplan      map[ipvs.ServiceKey]bool // services whose desired state has changed since, but that the loop has not written to
	unverified    unverified               // edits that this scan verifies
	verifiedDrift []ipvs.Change            // verified edits that repaired drift
	cancel        context.CancelFunc
	done          chan struct{} // closed when the fields below are set

	have    ipvs.Table // content of the kernel
	traffic ipvs.Traffic
	plan    Plan
	order   map[ipvs.ServiceKey][]netip.AddrPort
	read    time.Time     // when the kernel had been read
	took    time.Duration // duration of reading and comparing
	err     error
}

// startScan starts scanning the kernel. The goroutine ends when ctx is done, and Run waits for it.
func (l *Loop) startScan(ctx context.Context, d Desired, ticket uint64, opts ...kernel.TableOption) *scan {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	s := &scan{
		desired: d, ticket: ticket, modified: map[ipvs.ServiceKey]bool{}, toReplan: map[ipvs.ServiceKey]bool{}, unverified: l.unverified,
		cancel: cancel, done: make(chan struct{}),
	}
	l.unverified = unverified{}
	l.schedule.nextScan = time.Now().Add(time.Hour) // rescheduled when the scan is done
	owned := maps.Clone(l.ownership.owned)
	l.readers.Go(func() {
		defer close(s.done)
		defer cancel()
		began := time.Now()
		have, err := l.kernel.Table(ctx, append(opts, kernel.Traffic(&s.traffic))...)
		if err != nil && !usesIPVS(d.Table) && (unusable(err) || len(owned) == 0 && !l.exclusive) {
			have, err, owned = ipvs.Table{}, nil, nil // nothing to add, and nothing to delete
		}
		if s.read, s.err = time.Now(), err; err == nil {
			// A cluster that has never had a table owns no services, so an exclusive director that
			// bootstraps one does not empty its kernel.
			s.have = have
			s.plan = MakePlan(have, d.Table, owned, l.exclusive && d.Revision > 0)
		}
		s.took = time.Since(began)
		s.askOrder(ctx, l.order)
	})
	return s
}

// startBackgroundScan starts a scan that nothing waits for. It pauses often, to leave the CPU to
// changes and lease renewals.
func (l *Loop) startBackgroundScan(ctx context.Context, d Desired, ticket uint64) {
	l.scanning = l.startScan(ctx, d, ticket, kernel.Rest(scanRestFactor))
}

// startUrgentScan starts a scan that changes or the status wait for.
func (l *Loop) startUrgentScan(ctx context.Context, d Desired, ticket uint64) {
	l.scanning = l.startScan(ctx, d, ticket)
	l.scanning.urgent = true
	l.scanPending = false
}

// conflictFound requests a scan because the kernel is not as assumed. An urgent scan in progress
// continues: if each conflict cancelled it, scans might never finish.
func (l *Loop) conflictFound() {
	l.applied.conflict, l.scanPending = true, true
	if l.scanning != nil && !l.scanning.urgent {
		l.cancelScan()
	}
}

// scanDone returns a channel that is closed when the scan in progress is done; nil if there is
// none.
func (l *Loop) scanDone() <-chan struct{} {
	if l.scanning == nil {
		return nil
	}
	return l.scanning.done
}

// cancelScan cancels the scan in progress.
func (l *Loop) cancelScan() {
	if l.scanning != nil {
		l.scanning.cancel()
		l.scanning = nil
	}
}

// markModified notes that changes are carried out after the scan began. A nil scan is valid.
func (s *scan) markModified(changes []ipvs.Change) {
	if s == nil {
		return
	}
	for _, c := range changes {
		s.modified[c.Key] = true
	}
}

// markForReplan notes that the desired state of a service has changed but that the loop does not
// write to it, so that the plan of the scan can still cover it. It returns false if the loop has
// written to the service since the scan began, or if s is nil.
func (s *scan) markForReplan(key ipvs.ServiceKey) bool {
	if s == nil || s.modified[key] {
		return false
	}
	s.toReplan[key] = true
	return true
}

// replan updates the plan for the services whose desired state has changed.
func (s *scan) replan(want ipvs.Table, owned map[ipvs.ServiceKey]bool, exclusive bool) {
	var have, wanted []ipvs.Service
	ours := map[ipvs.ServiceKey]bool{}
	for key := range s.toReplan {
		if service := s.have.Service(key); service != nil {
			have = append(have, *service)
		}
		if service := want.Service(key); service != nil {
			wanted = append(wanted, *service)
		}
		if owned[key] {
			ours[key] = true
		}
	}
	stale := func(key ipvs.ServiceKey) bool { return s.toReplan[key] }
	p := MakePlan(ipvs.TableOf(have...), ipvs.TableOf(wanted...), ours, exclusive)
	s.plan.Changes = append(p.Changes, slices.DeleteFunc(s.plan.Changes, func(c ipvs.Change) bool { return stale(c.Key) })...)
	s.plan.NewlyOwned = append(p.NewlyOwned, slices.DeleteFunc(s.plan.NewlyOwned, stale)...)
	s.plan.Foreign = append(p.Foreign, slices.DeleteFunc(s.plan.Foreign, stale)...)
}

// prune removes from the plan the services that were modified since the scan began, and the edits
// that the kernel does not keep. It returns these edits.
func (s *scan) prune() (unsupported []ipvs.Change) {
	modified := func(key ipvs.ServiceKey) bool { return s.modified[key] }
	if len(s.modified) > 0 {
		s.plan.Changes = slices.DeleteFunc(s.plan.Changes, func(c ipvs.Change) bool { return modified(c.Key) })
		s.plan.NewlyOwned = slices.DeleteFunc(s.plan.NewlyOwned, modified)
		s.plan.Foreign = slices.DeleteFunc(s.plan.Foreign, modified)
	}
	unsupported, s.verifiedDrift = s.unverified.verify(s.plan.Changes, modified)
	rejected := writtenBy(unsupported)
	s.plan.Changes = slices.DeleteFunc(s.plan.Changes, rejected.matches)
	return unsupported
}

// unseenWrites returns the writes to services that were modified since the scan began.
func (s *scan) unseenWrites(all written) written {
	left := written{}
	for key := range s.modified {
		if objects, ok := all[key]; ok {
			left[key] = objects
		}
	}
	return left
}
