// Package fault is the vocabulary of faults: each has a code, and one table says for each
// code how serious the fault is and whether a director that has it stays eligible.
//
// Programs decide by a fault's Code and Subject, never by its text.
package fault

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Subject tells programs what a fault concerns. Fields that do not apply are zero.
type Subject struct {
	Address   netip.Addr      // a virtual address
	Interface string          // a network interface, or that of Address
	Service   ipvs.ServiceKey // a service, or that of Server
	Ports     ipvs.ServiceKey // the only ports of Address or Service that it concerns; zero: all
	Server    netip.AddrPort  // a destination
	Tracked   string          // an entry of "track"; only to be compared
	Groups    ipvs.GroupNames // for which that entry counts; empty: all
}

// Fault describes what is wrong with one object. Programs decide by Code and Subject, never by the texts.
type Fault struct {
	Subject
	Code    Code
	Object  string    // human-readable, named by the package that reports the fault
	More    int       // further objects with the same fault
	Message string    // human-readable
	Remedy  string    // human-readable; empty: the code's default remedy
	Since   time.Time // start of the fault; zero: long ago

	// Counts has the number of objects in each of Groups, if there are several. It is a pointer to keep faults comparable.
	Counts *map[string]int

	// Lag is how much later other directors may notice the same fault or its end. See HeadStart.
	Lag time.Duration
	// Delay is how long after its cause the fault may begin, and Linger how long it may outlast its cause.
	Delay, Linger time.Duration
	// Final says that the fault will not end by itself, so the active director counts it as early as a standby.
	Final bool
	// HeldBack says that the check passes again, and keeps its fault only because it has failed often.
	HeldBack bool
	// Unwanted says that something runs or answers which must not, so no program is missing.
	Unwanted bool

	Optional bool // the entry of "track" has "optional: true"
	// OwnerOnly and NoFaultHook are as in that entry.
	OwnerOnly, NoFaultHook bool
	// Worked means that an entry with OwnerOnly has passed since its program was started.
	Worked bool
	// Required means that an entry with "required: true" forbids the director to serve; see Bars.
	Required bool
}

// OnlyRanks reports whether f puts a director behind those without it, but leaves it eligible.
func (f Fault) OnlyRanks() bool { return f.Optional && !f.Code.Rule().Bars || f.Code == NoScheduler }

// Bars reports whether f forbids a director to serve at the given time, even if no other can. The program of a required
// check has the usual time to restart on the active director.
func (f Fault) Bars(now time.Time, active bool) bool {
	return f.Code.Rule().Bars || f.Required && f.Class(now, active) != 0
}

// Harmless reports whether f is an optional check that fails, which is no fault. One without a result needs repair.
func (f Fault) Harmless() bool { return f.Optional && f.OnlyRanks() && f.Code != TrackedUnknown }

// Severity returns the severity of f at the given time, on the active director or on a standby.
func (f Fault) Severity(now time.Time, active bool) Severity {
	rule := f.Code.Rule()
	if !rule.AlertAfter.over(now.Sub(f.Since), active) {
		return Note
	}
	return rule.Severity
}

// HeadStart returns how much earlier a standby counts the start of f than the active director does.
// The active director has the same advantage at the end of f. So a fault that affects all directors causes no
// failover, either when it begins or when it ends.
func (f Fault) HeadStart() time.Duration {
	if f.Code == OldTable { // its grace is for catching up; every planned restart has this fault for a moment
		return 0
	}
	after := f.Code.Rule().CountsAfter
	return after.Active + f.Lag - after.Standby
}

// Class returns the effect of f on a director's rank at the given time, or 0 for none.
func (f Fault) Class(now time.Time, active bool) Class {
	rule := f.Code.Rule()
	rule.CountsAfter.Active += f.Lag
	if rule.OfLoad && active || !rule.CountsAfter.over(now.Sub(f.Since), active && !f.Final) {
		return 0
	}
	if f.OnlyRanks() { // the lowest class, because all releases and the beacons of a pair rank by it
		return ClassNotSynced
	}
	return rule.Class
}

// Compare orders by object, then by message.
func (f Fault) Compare(o Fault) int {
	return cmp.Or(cmp.Compare(f.Object, o.Object), cmp.Compare(f.Message, o.Message))
}

// Date sets Since on each fault in list. A fault whose code and object are in before keeps its time, so
// that a changing message does not restart its grace period. The other faults get now. Date returns the
// faults that are new or have a new message.
func Date(list, before []Fault, now time.Time) (fresh []Fault) {
	type key struct {
		code            Code
		object, message string
	}
	same, similar := make(map[key]time.Time, len(before)), make(map[key]time.Time, len(before))
	for _, f := range before {
		same[key{f.Code, f.Object, f.Message}], similar[key{f.Code, f.Object, ""}] = f.Since, f.Since
	}
	for i, f := range list {
		list[i].Since = same[key{f.Code, f.Object, f.Message}]
		if list[i].Since.IsZero() {
			list[i].Since = cmp.Or(similar[key{f.Code, f.Object, ""}], now)
			fresh = append(fresh, list[i])
		}
	}
	return fresh
}

// Join returns an error that names up to limit faults from the start of list and counts
// the rest. The total number of faults is count, which may exceed the length of list. Join
// returns nil when count is 0.
func Join(list []Fault, limit, count int) error {
	if count == 0 {
		return nil
	}
	list = list[:min(len(list), limit)]
	errs := make([]error, 0, len(list)+1)
	for _, f := range list {
		errs = append(errs, fmt.Errorf("%s: %s", f.Object, f.Message))
	}
	if more := count - len(list); more > 0 {
		errs = append(errs, fmt.Errorf("and %d more", more))
	}
	return errors.Join(errs...)
}
