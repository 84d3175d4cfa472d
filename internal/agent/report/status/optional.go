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

// ForPeers returns own as another agent gets it: an idle check, or an optional one that fails, has no state. Releases that
// do not know the key would take it for a dead program, and report an outage.
func ForPeers(own api.NodeStatus) api.NodeStatus {
	own.Track = slices.Clone(own.Track)
	for i, t := range own.Track {
		if t.Optional && t.State == api.TrackedFailing || t.State == api.TrackedIdle {
			own.Track[i].State = ""
		}
	}
	return own
}

// restoreOptional undoes ForPeers.
func restoreOptional(track []api.Tracked) {
	for i, t := range track {
		if t.Optional && t.State == "" {
			track[i].State = api.TrackedFailing
		} else if t.OwnerOnly && t.State == "" {
			track[i].State = api.TrackedIdle
		}
	}
}
