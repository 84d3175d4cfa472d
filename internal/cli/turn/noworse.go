package turn

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// standard returns the report with which the other directors are compared. That is this node's. A witness has no lacks of a
// director, so it takes those of the best one, except for a disk that may be unable to vote.
func (t *Turn) standard(status api.Status) api.NodeStatus {
	own := t.own(status)
	directors := slices.DeleteFunc(slices.Clone(status.Nodes), func(n api.NodeStatus) bool { return n.Role != api.RoleDirector })
	if own.Role != api.RoleWitness || len(directors) == 0 {
		return own
	}

	best := slices.MinFunc(directors, func(a, b api.NodeStatus) int { return unplanned(a) - unplanned(b) })
	best.Faults = slices.DeleteFunc(slices.Clone(best.Faults), func(f api.Fault) bool { return f.Code == string(fault.Disk) })
	return best
}

// mayStandIn reports whether the director other is fit to own a group, or no worse at that than own.
func mayStandIn(other, own api.NodeStatus, group string) bool {
	other, own = other.For(group), own.For(group)
	return other.Fit() || sharesLacks(other, own)
}

// sharesLacks reports whether other has lasting faults that rank it, all of which own has too, and nothing else against
// it. No wait would end such a lack.
func sharesLacks(other, own api.NodeStatus) bool {
	own = withFailedStarts(own, other)

	// The connections that a director lacks are among its obstacles, but no fault of their own beside another lack.
	unsettled := other.Stage == api.StageStarting || other.Doubt() != nil || unplanned(other) > unplanned(own)
	if unsettled || slices.ContainsFunc(other.Faults, isBehind) || !sharesFailures(other.Track, own.Track) {
		return false
	}

	theirs, ours := lacksOf(other), lacksOf(own)
	for _, f := range theirs {
		i := slices.IndexFunc(ours, func(o api.Fault) bool { return covers(o, f) })
		if i < 0 {
			return false
		}
		ours = slices.Delete(ours, i, i+1)
	}
	return len(theirs) > 0
}

// withFailedStarts returns own with the failures of other's programs, if own could not start its program either. One that
// follows the VIPs fails only on their owner, so the reports of two directors never show that they share its failure.
func withFailedStarts(own, other api.NodeStatus) api.NodeStatus {
	cannotStart := func(f api.Fault) bool { return f.Unready && f.Code != string(fault.ProgramUnknown) }
	if !slices.ContainsFunc(own.Faults, cannotStart) {
		return own
	}

	for _, theirs := range other.Track {
		i := slices.IndexFunc(other.Faults, func(f api.Fault) bool { return f.Message == theirs.Cause })
		if theirs.OwnerOnly && i >= 0 {
			own.Track = append(slices.Clip(own.Track), theirs)
			own.Faults = append(slices.Clip(own.Faults), other.Faults[i])
			own.Obstacles = append(slices.Clip(own.Obstacles), theirs.Cause)
		}
	}
	return own
}

// unplanned returns the number of obstacles of n, without its drain and without being a replica.
func unplanned(n api.NodeStatus) int {
	count := len(n.Obstacles)
	if n.Drained {
		count--
	}
	if n.Primary == api.PrimaryNo {
		count--
	}
	return count
}

// isBehind reports whether f says that a director may lack the table or the connections. That is never shared, because
// each director lacks other parts.
func isBehind(f api.Fault) bool {
	return slices.Contains([]fault.Code{fault.CatchingUp, fault.NotSynced, fault.OldTable, fault.Diverged}, fault.Code(f.Code))
}

// lacksOf returns the faults of n that need attention, and can make it ineligible.
func lacksOf(n api.NodeStatus) []api.Fault {
	return slices.DeleteFunc(slices.Clone(n.Faults), func(f api.Fault) bool {
		return f.Severity == api.Note || !fault.Code(f.Code).Ranks()
	})
}

// covers reports whether a director with the fault ours lacks at least as much as one with theirs.
func covers(ours, theirs api.Fault) bool {
	switch {
	case ours.Code != theirs.Code:
		return false
	case ours.More != theirs.More: // a fault names only its first subject
		return ours.More > theirs.More
	case theirs.Address.IsValid(): // the hosts may have different names for its interface
		return ours.Address == theirs.Address && ours.Service == theirs.Service
	}
	return ours.Service == theirs.Service && ours.Interface == theirs.Interface
}

// sharesFailures reports whether each tracked check that counts against another director counts against this one too.
// A program without a result may be serving, so it does not make up for one that fails.
func sharesFailures(theirs, ours []api.Tracked) bool {
	counts := func(t api.Tracked) bool {
		fails := t.State == api.TrackedFailing && !t.Primary
		return !t.Optional && (fails || t.State == api.TrackedUnknown)
	}
	for _, t := range theirs {
		shared := func(o api.Tracked) bool {
			return o.Kind == t.Kind && o.Name == t.Name && counts(o) && (o.State == t.State || o.State == api.TrackedFailing)
		}
		if counts(t) && !slices.ContainsFunc(ours, shared) {
			return false
		}
	}
	return true
}

// offersLess reports whether the routers would prefer ours to theirs, which are parts in the same anycast group.
func offersLess(theirs, ours api.GroupStatus) bool {
	order := []string{api.GroupWithdrawn, api.GroupReserve, api.GroupServing}
	return slices.Index(order, theirs.State) < slices.Index(order, ours.State)
}

// faultOf returns the first of the faults with that code, or nil.
func faultOf(faults []api.Fault, code fault.Code) *api.Fault {
	if i := slices.IndexFunc(faults, func(f api.Fault) bool { return f.Code == string(code) }); i >= 0 {
		return &faults[i]
	}
	return nil
}
