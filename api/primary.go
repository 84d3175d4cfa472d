package api

// Values of NodeStatus.Primary: what a director's tracked objects with "primary: true" say.
const (
	PrimaryYes     = "yes"     // all pass
	PrimaryNo      = "no"      // one fails: the node is a replica
	PrimaryUnknown = "unknown" // one has no result
)

// Barred reports whether n must not serve, because it is not known to be the primary. Its first obstacle says so.
func (n NodeStatus) Barred() bool { return n.Primary == PrimaryNo || n.Primary == PrimaryUnknown }

// Fit reports whether n is eligible, or is a replica that would be eligible as the primary.
func (n NodeStatus) Fit() bool { return n.Eligible || n.Primary == PrimaryNo && len(n.Obstacles) == 1 }
