package status

import (
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// withoutOptional returns nodes without their optional and idle checks, which prove nothing about the service. One that has
// no result is among the faults of its node.
func withoutOptional(nodes []api.NodeStatus) []api.NodeStatus {
	nodes = slices.Clone(nodes)
	for i, n := range nodes {
		nodes[i].Track = slices.DeleteFunc(slices.Clone(n.Track), func(t api.Tracked) bool { return t.Optional || t.State == api.TrackedIdle })
	}
	return nodes
}

// restoreOptional fills in the states that 0.8.0 leaves out: that of an idle check, and of an optional one that fails.
func restoreOptional(track []api.Tracked) {
	for i, t := range track {
		if t.Optional && t.State == "" {
			track[i].State = api.TrackedFailing
		} else if t.OwnerOnly && t.State == "" {
			track[i].State = api.TrackedIdle
		}
	}
}
