package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// compareTracks adds to each director's faults how its track differs.
func compareTracks(nodes []api.NodeStatus) {
	for i, n := range nodes {
		nodes[i].Faults = append(append(n.Faults, trackFaults(n, nodes)...), hookFaults(n, nodes)...)
	}
}

// hookFaults names a director on which a program would not follow the VIPs as it does on the others.
func hookFaults(n api.NodeStatus, nodes []api.NodeStatus) []api.Fault {
	waits := func(o api.NodeStatus) bool { return o.WaitForStandbyMS != nil && *o.WaitForStandbyMS > 0 }
	f := reply.Fault(fault.HooksDiffer, "lacks hooks.wait_for_standby, which another director has, and so may start a second copy of the program")
	switch {
	case n.Role != api.RoleDirector || n.State == api.StateUnreachable || n.Track == nil:
		return nil
	case unhooked(n, nodes) != nil:
		t := unhooked(n, nodes)
		f.Message = fmt.Sprintf("lacks the hook active with which another director starts %s %s, and so may be unable to take over", t.Kind, t.Name)
	case waits(n) || !slices.ContainsFunc(nodes, waits):
		return nil
	}
	return []api.Fault{f}
}

// unhooked returns an entry of n whose program only another director has a hook for, or nil.
func unhooked(n api.NodeStatus, nodes []api.NodeStatus) *api.Tracked {
	for i, t := range n.Track {
		hooked := func(o api.Tracked) bool {
			return o.Kind == t.Kind && o.Name == t.Name && o.Groups == t.Groups && o.Hooked != nil && *o.Hooked
		}
		if t.Hooked != nil && !*t.Hooked && slices.ContainsFunc(nodes, func(o api.NodeStatus) bool { return slices.ContainsFunc(o.Track, hooked) }) {
			return &n.Track[i]
		}
	}
	return nil
}

// trackFaults compares what n tracks with the other directors. If it has fewer objects of a kind, it may
// take the VIPs without the application. Other names for as many objects are often intended.
func trackFaults(n api.NodeStatus, nodes []api.NodeStatus) []api.Fault {
	if n.Track == nil { // a witness, or a node that does not answer
		return nil
	}
	var lacks, differs []string
	for _, other := range nodes {
		for _, t := range other.Track {
			text := t.Kind + " " + t.Name
			if t.Primary {
				text += " with primary: true"
			} else if t.Optional {
				text += " with optional: true"
			} else if t.OwnerOnly {
				text += " with owner_only: true"
			}
			same := slices.DeleteFunc(slices.Clone(n.Track), func(o api.Tracked) bool {
				return o.Kind != t.Kind || o.Name != t.Name || t.Primary && !o.Primary || t.Optional != o.Optional || t.OwnerOnly && !o.OwnerOnly
			})
			unwatched := slices.DeleteFunc(t.Groups.List(), func(g string) bool {
				return slices.ContainsFunc(same, func(o api.Tracked) bool { return o.Concerns(g) })
			})
			if len(unwatched) > 0 {
				text += " for " + api.GroupsText(unwatched)
			} else if len(same) > 0 {
				text += " for all groups"
			}
			switch {
			case len(unwatched) == 0 && slices.ContainsFunc(same, func(o api.Tracked) bool { return o.Groups.IsZero() || !t.Groups.IsZero() }):
			case countLike(n.Track, t) < countLike(other.Track, t):
				lacks = append(lacks, text)
			case t.Kind != "interface": // each host has its own names
				differs = append(differs, text)
			}
		}
	}
	report := func(list []string, format string) api.Fault {
		slices.Sort(list)
		return reply.Fault(fault.TrackDiffers, fmt.Sprintf(format, strings.Join(slices.Compact(list), ", ")))
	}
	if len(lacks) > 0 && n.Primary != "" { // the others' check for the primary binds it anyway
		return []api.Fault{report(lacks, "does not track %s, as another director does")}
	}
	if len(lacks) > 0 {
		return []api.Fault{report(lacks, "does not track %s, as another director does, and so may take the VIPs without it")}
	}
	if len(differs) > 0 {
		f := report(differs, "tracks something else where another director tracks %s")
		f.Severity = api.Note
		return []api.Fault{f}
	}
	return nil
}

func countLike(list []api.Tracked, like api.Tracked) (count int) {
	for _, t := range list {
		sameKeys := t.Primary == like.Primary && t.Optional == like.Optional && (t.OwnerOnly || !like.OwnerOnly)
		if t.Kind == like.Kind && sameKeys && (t.Groups == like.Groups || t.Groups.IsZero()) {
			count++
		}
	}
	return count
}
