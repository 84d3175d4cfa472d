package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

// MaxListed bounds the lists of a Status.
const MaxListed = 1000

// Status says how closely the kernel matches the desired state. It is a value: nobody writes to the
// memory that it refers to.
type Status struct {
	AppliedRevision uint64            // newest revision whose whole table was in the kernel
	Seen            uint64            // number, from Set, of the newest value whose role was applied
	Converged       bool              // the kernel matches the desired state, sync daemons included
	Daemons         []ipvs.Daemon     // sync daemons that the kernel listed last
	Foreign         []ipvs.ServiceKey // foreign services
	DriftRepaired   uint64            // objects that other programs changed and the loop restored, since startup
	Errors          []fault.Fault     // faults of the table, its rules and the sync daemons; at most MaxListed
	ErrorCount      int               // all faults
	Absent          int               // services in the table that the kernel refused
	LastFull        time.Time         // when the whole kernel was last read; zero before the first time
	Traffic         ipvs.Traffic      // counters of all services in the kernel at LastFull
	Warnings        []fault.Fault     // other faults: of sysctls, prompt sync and the ownership record
	Restored        Restored          // services that other programs deleted

	// StandIns has a fault for each service that the kernel serves without its own scheduler or persistence engine, at most
	// MaxListed. Such a service counts as applied, but not as converged.
	StandIns []fault.Fault
	// AnycastStandIn says that a service on an anycast address may choose other servers than on the other directors.
	AnycastStandIn bool
}

// Restored says when the loop last added services again that another program had deleted.
type Restored struct {
	Service      ipvs.ServiceKey // one of those at Last
	Last, Before time.Time       // the last two times; zero: never
}

// unusable reports whether err says that this process cannot use IPVS at all.
func unusable(err error) bool {
	return errors.Is(err, kernel.ErrNoModule) || errors.Is(err, os.ErrPermission) || errors.Is(err, errors.ErrUnsupported)
}

// refusalOf returns the fault of an object. The code is replaced when err says that the kernel
// lacks IPVS.
func refusalOf(code fault.Code, object string, err error) fault.Fault {
	f := fault.Fault{Code: code, Object: object, Message: err.Error()}
	var failed *kernel.OpError
	if errors.As(err, &failed) && failed.Remedy != "" {
		f.Remedy = "run " + failed.Remedy
	}
	if unusable(err) && code == fault.Kernel && host.Unprivileged() {
		f.Remedy = fault.LeaveContainer
	} else if errors.Is(err, os.ErrPermission) && code == fault.Kernel {
		f.Remedy = fault.Capability.Rule().Remedy
	}
	if errors.Is(err, kernel.ErrNoModule) && code != fault.Sync { // for the daemons, the table's fault gives the cause
		f.Code = fault.NoIPVS
	}
	return f
}

// listed returns the first faults of refused, at most MaxListed.
func listed(refused []fault.Fault) []fault.Fault {
	return append([]fault.Fault{}, refused[:min(len(refused), MaxListed)]...)
}

// Status returns the current status.
func (l *Loop) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.status
}

// Changed returns a channel that is closed when the status changes. To miss no change, call
// Changed before Status.
func (l *Loop) Changed() <-chan struct{} {
	return l.changed.Next()
}

// WaitApplied waits until the kernel has the table of revision, or a newer one. With services,
// it waits for these services only. When the kernel refuses a part of the table that WaitApplied
// waits for, the error lists the faults. Sync daemons do not count. When ctx ends first,
// WaitApplied returns an error that wraps the error of ctx.
func (l *Loop) WaitApplied(ctx context.Context, revision uint64, services ...ipvs.ServiceKey) error {
	named := map[ipvs.ServiceKey]bool{}
	for _, k := range services {
		named[k] = true
	}
	return l.wait(ctx, fmt.Sprintf("wait for revision %d in the kernel", revision), func() (bool, error) {
		if l.status.AppliedRevision >= revision || len(named) > 0 && l.carried >= revision && !meetsWritten(l.lists.kernel, named, l.open) {
			return true, nil
		}
		if l.tried < revision || len(l.refused) == 0 { // without refusals the loop reads the kernel again
			return false, nil
		}
		refused := l.refused
		if len(named) > 0 {
			refused = slices.DeleteFunc(slices.Clone(refused), func(r fault.Fault) bool {
				return r.Service != ipvs.ServiceKey{} && !named[r.Service]
			})
		}
		return true, fault.Join(listed(refused), MaxListed, len(refused))
	})
}

// wait calls done after each change of the status until done returns true, and returns the
// error from done. The caller of done holds l.mu. A context error is prefixed with operation.
func (l *Loop) wait(ctx context.Context, operation string, done func() (bool, error)) error {
	for {
		l.mu.Lock()
		ok, err := done()
		changed := l.changed.Next()
		l.mu.Unlock()
		if ok {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", operation, ctx.Err())
		}
	}
}

// outcome is the result of one round. A scan is one reading of the whole kernel.
type outcome struct {
	full     bool                     // a scan ended in this round
	ticket   uint64                   // number of scans that had been requested when that scan began
	read     time.Time                // end of the last scan
	traffic  ipvs.Traffic             // counters in the last scan
	foreign  []ipvs.ServiceKey        // foreign services in the last scan
	drift    int                      // objects repaired
	served   bool                     // the role was applied as far as the kernel allows
	tried    bool                     // the table was applied, except refused
	known    bool                     // the table was applied, except open, and a scan follows
	open     map[ipvs.ServiceKey]bool // services whose state only the next scan can determine
	conflict bool                     // the kernel's state is unknown or unexpected; the next scan determines Converged
	refused  []fault.Fault            // faults of table and timeouts; without Since
	absent   int                      // services that the kernel refused
	warnings []fault.Fault            // without Since
	daemons  []ipvs.Daemon
	daemon   error // fault of the sync daemons
}

// publish merges the outcome of a round into the status. It reports whether a requested scan
// is still due.
func (l *Loop) publish(revision, number uint64, o outcome) (asked bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	s := l.status
	if o.served {
		s.Seen = max(s.Seen, number)
	}
	if len(o.refused) == 0 && !o.conflict {
		s.AppliedRevision = revision
	}
	s.Foreign = o.foreign
	s.LastFull, s.Traffic, s.Absent = o.read, o.traffic, o.absent
	s.DriftRepaired += uint64(o.drift)
	s.Restored = l.restored
	s.Warnings = slices.Concat(l.damaged, o.warnings)
	for _, w := range fault.Date(s.Warnings, l.status.Warnings, now) {
		l.log.Warn(cmp.Or(w.Object, string(w.Code)), "error", w.Message)
	}
	s.StandIns, s.AnycastStandIn = slices.Clone(l.standIns.faults), l.standIns.anycast
	if fresh := fault.Date(s.StandIns, l.status.StandIns, now); len(fresh) > 0 {
		l.log.Warn("the kernel lacks a module", "error", fault.Join(fresh, loggedObjects, len(fresh)))
	}
	count := s.setErrors(o.refused, l.applied.unfit, o.daemons, o.daemon)
	fresh := fault.Date(s.Errors, l.status.Errors, now)
	s.Converged = count == 0 && len(s.StandIns) == 0 && !o.conflict
	l.logErrors(fresh, s.ErrorCount, l.status.ErrorCount)
	l.status = s
	l.shown = o.refused
	l.carried, l.open = 0, o.open
	if o.known {
		l.carried = revision
	}
	if o.tried {
		l.tried, l.refused = revision, o.refused
	}
	if o.full {
		l.scansDone = o.ticket
	}
	l.announce()
	return l.scansRequested > l.scansDone
}

// publishRole updates the status in the middle of a round, after the role of a value was
// applied. The number of the value is the one that Set returned.
func (l *Loop) publishRole(number uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.status
	s.Seen = max(s.Seen, number)
	s.setErrors(l.shown, l.applied.unfit, l.applied.daemonStatus.Daemons, l.applied.daemonFault())
	fresh := fault.Date(s.Errors, l.status.Errors, time.Now())
	s.Converged = s.Converged && s.ErrorCount == 0
	l.logErrors(fresh, s.ErrorCount, l.status.ErrorCount)
	l.status = s
	l.announce()
}

// setErrors sets the sync daemons and the errors of s, and returns the number of errors.
func (s *Status) setErrors(refused, unfit []fault.Fault, daemons []ipvs.Daemon, daemon error) int {
	refused = append(slices.Clip(refused), unfit...)
	if daemon != nil {
		refused = append(slices.Clip(refused), refusalOf(fault.Sync, "sync daemons", daemon))
	}
	s.Daemons, s.Errors, s.ErrorCount = daemons, listed(refused), len(refused)
	return s.ErrorCount
}

// announce wakes the receivers of Changed, and Backup. Run calls it, and holds l.mu.
func (l *Loop) announce() {
	l.private = l.applied.daemonStatus.Private
	l.changed.Tell()
}

// logErrors logs new faults, in one line per round, and logs when all faults have cleared.
func (l *Loop) logErrors(fresh []fault.Fault, count, before int) {
	switch {
	case len(fresh) > 0:
		l.log.Warn("the kernel differs from the desired state", "faults", count, "new", len(fresh), "error", fault.Join(fresh, loggedObjects, len(fresh)))
	case count == 0 && before > 0:
		l.log.Info("the kernel matches the desired state")
	}
}
