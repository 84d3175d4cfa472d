package status

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// serving describes this director as the serving owner of a slot.
func (r *Reporter) serving(id slot.ID) *api.Serving {
	s := r.tenure.Serving(id)
	s.Node = r.cfg.Node
	return &s
}

// reportGroups adds what the cluster knows of the groups with one owner to the director's report.
func (r *Reporter) reportGroups(status *api.NodeStatus, state cluster.State) {
	replicated := r.replica.State()
	for i, g := range status.Groups {
		id, known := replicated.Slots().Named(g.Name)
		if g.Share == nil || !known {
			continue
		}
		lease := LeaseOf(state, g.Name)
		if g.Share.Serving != nil {
			g.Share.Serving = r.serving(id)
			markAlone(g.Share.Serving, lease)
			status.Groups[i].Seconds = g.Share.Serving.Seconds
		}
		var own api.NodeStatus
		reportStretch(&own, lease, boottime.Now())
		g.Share.Stretch, status.Faults = own.Stretch, reply.AddFor(status.Faults, g.Name, own.Faults...)
		for _, f := range pendingFailback(lease.Failback, replicated, time.Now()) {
			f.Group, f.Groups, f.Object = g.Name, ipvs.GroupNamesOf(g.Name), "group "+g.Name
			if lease.Failback.Obstacle == "" {
				f.Remedy = "to prevent it: ipvs-ha drain " + lease.Failback.Name + ", or change the group's prefer or failback"
			}
			status.Faults = append(status.Faults, f)
		}
	}
	for _, g := range state.Groups {
		if g.Spared != "" {
			f := pausedMove([]string{g.Spared})[0]
			f.Group, f.Groups, f.Object, f.Remedy = g.Name, ipvs.GroupNamesOf(g.Name), "group "+g.Name, f.Remedy+" --group "+g.Name
			status.Faults = append(status.Faults, f)
		}
	}
	if names := r.replica.Awaited(); len(names) > 0 {
		status.Faults = append(status.Faults, waitsFor(names, "has not confirmed it", state))
	}
	if replicated.Revision() > 0 && !replicated.Table().LeavesVIPs() { // otherwise the groups are still to come
		status.Faults = append(status.Faults, unknownGroups(status.Track, replicated.Table().Groups())...)
	}
}

// unknownGroups returns a fault if track names groups that the table lacks. A misspelt name leaves a group unwatched.
func unknownGroups(track []api.Tracked, groups ipvs.Groups) []api.Fault {
	var names []string
	for _, t := range track {
		names = append(names, t.Groups.List()...)
		if i := slices.IndexFunc(groups, func(g ipvs.Group) bool { return t.OwnerOnly && g.Everywhere && t.Groups.Has(g.Name) }); i >= 0 {
			f := reply.Fault(fault.TrackGroup, "an entry of track with owner_only: true names the anycast group "+groups[i].Name+", which has no owner")
			f.Remedy = "remove the key or the group from that entry, and run there: ipvs-ha reload"
			return []api.Fault{f}
		}
	}
	names = slices.DeleteFunc(ipvs.GroupNamesOf(names...).List(), func(name string) bool {
		return name == api.DefaultGroup || slices.ContainsFunc(groups, func(g ipvs.Group) bool { return g.Name == name })
	})
	if len(names) == 0 {
		return nil
	}
	return []api.Fault{reply.Fault(fault.TrackGroup, "track names a group that the table does not have: "+shorten.SomeOf(names))}
}

// ownedBy returns the groups that have the member with that id as their owner.
func ownedBy(state cluster.State, id string) ipvs.GroupNames {
	var names []string
	for _, g := range state.Groups {
		if g.Owner == id {
			names = append(names, g.Name)
		}
	}
	return ipvs.GroupNamesOf(names...)
}
