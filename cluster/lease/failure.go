package lease

import "cmp"

// A Failure says that a director had faults as the active one which it cannot notice as a standby. Lease messages do not carry
// it, so it plays no part in a succession: after a loss, any director may take over.
type Failure struct {
	Fitness      // what to expect if it becomes active again
	Count   int  `json:"count,omitempty"`  // tenures in a row that have ended so
	Recent  bool `json:"recent,omitempty"` // the pause after the last of them is running
}

// Expected returns the fitness that the director will probably have once it is active.
func (f Fitness) Expected() Fitness {
	if f.Failed != nil && f.Failed.Recent && f.Fitter(f.Failed.Fitness) {
		return f.Failed.Fitness
	}
	return f
}

// Helps reports whether a move from a leader with fitness o to a director with fitness f is likely to help. If something has
// gone wrong since the leader took over, any fitter director is worth a try. A director on which a program has run beats
// a leader on which it has not come up.
func (f Fitness) Helps(o Fitness) bool {
	if o.Content && f.Failed != nil && o.Fitter(f.Failed.Fitness) {
		return false
	}
	outlook := o
	if o.Unstarted && o.Failed != nil {
		outlook = o.Failed.Fitness
	}
	return f.Fitter(o) && (o.Fresh || f.Expected().Fitter(outlook))
}

// CompareTried is like Compare, but a Failure counts too, before the preference.
func (f Fitness) CompareTried(o Fitness) int {
	failed := func(f Fitness) int {
		if f.Failed == nil {
			return 0
		}
		return 1
	}
	return cmp.Or(f.Expected().compareFaults(o.Expected()), cmp.Compare(failed(f), failed(o)), f.Compare(o))
}
