package track

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// State is the state of one object.
type State struct {
	Kind, Name string // see Object.Summary
	Primary    bool
	Optional   bool
	Groups     ipvs.GroupNames
	Failing    string // why, by the last result; empty: it passed, or there was none
	Unknown    string // why there is no current result; empty: there is one
	// HeldBack says why an object that passes again still has a fault, or is empty.
	HeldBack string
	// Idle means that an object with OwnerOnly neither counts nor passes here. It then has none of the reasons.
	OwnerOnly, Idle bool
	// NeverPassed means that an object that should pass on every director has been Failing since it was first tracked.
	NeverPassed bool
	// Remedy is set if a command may be Failing for lack of rights.
	Remedy string
	// Program is the Tracked of the faults of a process or unit that must run. It is empty for other objects.
	Program string
}

// States returns the state of each object, in the order of the configuration. own is the address of this host.
func (t *Tracker) States(own netip.Addr) []State {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := make([]State, len(t.entries))
	for i, e := range t.entries {
		s := State{Primary: e.Primary, Optional: e.Optional, Groups: e.Groups, Failing: e.cause, Unknown: e.unknown.Message}
		if e.probed() {
			s.Remedy = e.last.remedy
		} else if e.program() {
			s.Program = e.failing.Tracked
		}
		s.Kind, s.Name = e.Summary(own)
		s.NeverPassed = s.Failing != "" && !e.past.passed && !e.OwnerOnly && !e.Primary
		if s.Failing == "" {
			s.HeldBack = e.failing.Message
		}
		s.OwnerOnly, s.Idle = e.OwnerOnly, t.excused(e) && s.Failing+s.Unknown != ""
		if s.Idle {
			s.Failing, s.Unknown = "", ""
		}
		list[i] = s
	}
	return list
}

// Optional returns the number of objects that are optional.
func (t *Tracker) Optional() (count int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		if e.Optional {
			count++
		}
	}
	return count
}

// Changed returns a channel that is closed when a state changes. To miss no change, call it before States.
func (t *Tracker) Changed() <-chan struct{} { return t.changed.Next() }

// FailingSince returns the earliest time at which the object with that State.Failing may have ceased to work, or now.
func (t *Tracker) FailingSince(failing string) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		if failing != "" && e.cause == failing {
			return cmp.Or(e.until, e.failing.Since.Add(-e.failing.Delay))
		}
	}
	return time.Now()
}
