package reconcile

import (
	"cmp"
	"context"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Rules are what a host needs beside IPVS for source NAT and port lists. Only Loop.Run calls the methods.
type Rules interface {
	// Extend adds what the operator's table needs, before the kernel gets its services. The timeouts are those of IPVS.
	Extend(written ipvs.Table, timeouts ipvs.Timeouts)
	// Trim takes away the rest, after the kernel has lost the other services.
	Trim()
	// Due receives a value when Check should be called.
	Due() <-chan struct{}
	// Check repairs drift. It returns the number of repaired objects, and whether the faults have changed.
	Check() (repaired int, changed bool)
	// Faults returns why the table is not applied, why the host cannot serve it all the same, and other faults.
	Faults() (refused, unfit, warnings []fault.Fault)
	// Close leaves the host as it is.
	Close()
}

type noRules struct{}

func (noRules) Extend(ipvs.Table, ipvs.Timeouts) {}
func (noRules) Trim()                            {}
func (noRules) Due() <-chan struct{}             { return nil }
func (noRules) Check() (int, bool)               { return 0, false }
func (noRules) Faults() (_, _, _ []fault.Fault)  { return nil, nil, nil }
func (noRules) Close()                           {}

// extendRules gives the host the rules of d.
func (l *Loop) extendRules(ctx context.Context, d Desired) {
	var t ipvs.Timeouts
	if d.Written.UsesSNAT() {
		ctx, cancel := context.WithTimeout(ctx, applyTimeout)
		defer cancel()
		if have, err := l.kernel.Timeouts(ctx); err == nil { // otherwise the scan reports that
			l.applied.timeouts = have
		}
		want, have := d.Written.Timeouts(), l.applied.timeouts
		t = ipvs.Timeouts{TCP: cmp.Or(want.TCP, have.TCP), TCPFin: cmp.Or(want.TCPFin, have.TCPFin), UDP: cmp.Or(want.UDP, have.UDP)}
	}
	l.rules.Extend(d.Written, t)
}

// trimRules ends a round: it takes away the rules of services that have left the kernel, and adds the faults to o.
func (l *Loop) trimRules(o *outcome) {
	if l.applied.known {
		l.rules.Trim()
	}
	refused, unfit, warnings := l.rules.Faults()
	if l.applied.unusable {
		refused, unfit, warnings = nil, nil, nil
	}
	l.applied.unfit, o.warnings = unfit, append(o.warnings, warnings...)
	if len(refused) > 0 {
		o.refused, o.known = append(refused, o.refused...), false
	}
}

// checkRules reports whether a round must publish what a check of the rules has found.
func (l *Loop) checkRules() bool {
	repaired, changed := l.rules.Check()
	l.drifted += repaired
	return changed || repaired > 0
}
