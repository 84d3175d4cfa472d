package director

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/vips/anycast"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// minTouch is how long a director serves groups without word from a leader, unless elections take longer. Its table
	// and its connections may be stale after that.
	minTouch = 3 * time.Second
	// leaveTime is how long a stopping agent still syncs after it has stopped serving, while the routers change their paths.
	leaveTime = time.Second
)

// Announcer is the part of *anycast.Keeper that a Director uses.
type Announcer interface {
	Set(wishes []anycast.Wish, until time.Duration)
	Status() anycast.Status
	Lacks(addrs []netip.Addr) bool
	Changed() <-chan struct{}
}

// announcerChanged is Announcer.Changed, or nil without an announcer.
func (d *Director) announcerChanged() <-chan struct{} {
	if d.announcer == nil {
		return nil
	}
	return d.announcer.Changed()
}

// groupState is the follow loop's memory of the anycast groups.
type groupState struct {
	groups     ipvs.Groups // of the last table given to the converge loop
	revision   uint64      // of the first table with these groups
	number     uint64      // of that value; see reconcile.Loop.Set
	programmed bool        // the kernel has that table
	handover   handover
}

// give notes a value that the converge loop has got.
func (s *groupState) give(d reconcile.Desired, number uint64) {
	if groups := d.Table.Anycast(); !groups.Equal(s.groups) {
		s.groups, s.revision, s.number, s.programmed = groups, d.Revision, number, false
	}
}

// waits reports whether the kernel may still lack the table, or as much of it as it accepts.
func (s *groupState) waits(k reconcile.Status) bool {
	partly := k.Seen >= s.number && k.ErrorCount > 0 &&
		!slices.ContainsFunc(k.Errors, func(f fault.Fault) bool { return f.Code.Rule().Class == fault.ClassNotServing })
	s.programmed = s.programmed || len(s.groups) == 0 || !k.LastFull.IsZero() && (k.AppliedRevision >= s.revision || partly)
	return !s.programmed
}

// announce brings the announcer up to date, and reports whether this director serves an anycast group, and whether its
// kernel knows the connections of the groups of both kinds.
func (f *follower) announce(state cluster.State) (serves, warm bool) {
	touch := max(minTouch, 2*f.cfg.Cluster.Timings().Election)
	inTouch := state.Holds || state.LeaderAge >= 0 && state.LeaderAge < touch
	var cold string
	if len(f.given.Table.Groups()) > 0 {
		if warm, cold = f.connections.Warm(inTouch); !warm {
			cold = cmp.Or(cold, "connection sync is starting")
		}
	}
	if f.announcer == nil {
		return false, warm
	}
	groups := f.group.groups
	if len(groups) == 0 {
		f.group.handover = nil
		f.announcer.Set(nil, 0)
		f.publishGroups(nil)
		return false, warm
	}
	o := f.offer(inTouch, cold)
	// A leader that leaves the VIPs to a director outside its cluster is not the active one.
	o.active = o.active && !slices.ContainsFunc(state.Pair.Others, func(other cluster.OtherDirector) bool { return other.Yields })
	wishes, handover, due := o.wishes(groups, f.group.handover, boottime.Now())
	if f.group.handover = handover; due != 0 {
		time.AfterFunc(due, f.wake.Tell)
	}
	var list []api.GroupStatus
	host := f.announcer.Status()
	for _, g := range groups {
		list = append(list, o.status(g, host))
	}
	f.announcer.Set(wishes, boottime.Now()+minTouch) // in case this loop hangs
	f.publishGroups(list)
	return host.Serves(), warm
}

// offer gathers the input for the wishes.
func (f *follower) offer(inTouch bool, cold string) offer {
	h := f.eligibility(f.next)
	o := offer{
		layout: h.layout, slots: f.next.Slots, obstacles: h.groupObstacles(), noPrimary: h.lacksPrimary(), aside: f.servers.StandsAside(),
		active: f.next.Active, stopping: f.leaving.Load(), isolated: !inTouch, waits: f.group.waits(h.kernel), cold: cold,
	}
	f.servers.SetAble(o.able())
	if slices.ContainsFunc(f.group.groups, func(g ipvs.Group) bool { return g.NoFallback }) {
		o.down = map[netip.Addr]ipvs.ServiceKey{}
		for v := range f.replica.State().Effective().Verdicts().All() { // the log's, so that all directors agree
			if v.Down {
				o.down[v.Key.Addr] = v.Key
			}
		}
	}
	return o
}

// A publishedGroup is the state of a group, and the time at which it began.
type publishedGroup struct {
	api.GroupStatus
	since time.Time
}

func (d *Director) publishedGroups() []publishedGroup {
	if list := d.groups.Load(); list != nil {
		return *list
	}
	return nil
}

// Groups returns what this director does for the groups. The caller may modify the result.
func (d *Director) Groups() (list []api.GroupStatus) {
	for _, g := range d.publishedGroups() {
		if g.State == api.GroupServing {
			g.Seconds = int64(time.Since(g.since) / time.Second)
		}
		list = append(list, g.GroupStatus)
	}
	return list
}

// publishGroups publishes the state of the groups, and adds an event for those whose state has changed.
func (f *follower) publishGroups(list []api.GroupStatus) {
	before := map[string]publishedGroup{}
	for _, g := range f.publishedGroups() {
		before[g.Name] = g
	}
	if len(list) == 0 && len(before) == 0 {
		return
	}
	published := make([]publishedGroup, len(list))
	changed := map[string][]api.GroupStatus{}
	for i, g := range list {
		published[i] = publishedGroup{g, before[g.Name].since}
		if g.State != cmp.Or(before[g.Name].State, api.GroupWithdrawn) {
			published[i].since, changed[g.State] = time.Now(), append(changed[g.State], g)
		}
	}
	f.groups.Store(&published)
	for state, kind := range map[string]string{api.GroupServing: events.Serving, api.GroupReserve: events.Reserve, api.GroupWithdrawn: events.Withdrawn} {
		if groups := changed[state]; len(groups) > 0 {
			cause := "group " + shorten.AndMore(groups[0].Name, len(groups))
			if groups[0].Reason != "" {
				cause += ": " + groups[0].Reason
			}
			e := api.Event{Kind: kind, Cause: cause}
			for _, g := range groups[:min(len(groups), maxEventGroups)] {
				e.Groups = append(e.Groups, g.Name)
			}
			f.events.Add(e)
		}
	}
}

// reportGroups adds the groups to status, and returns their faults, one for each cause.
func (d *Director) reportGroups(status *api.NodeStatus) []fault.Fault {
	status.Groups = d.Groups()
	if d.announcer == nil {
		return nil
	}
	return grouped(d.announcer.Status().Faults, func(f fault.Fault) string { return f.Message })
}

// LeaveGroups makes this director stop serving groups for good. If it serves any, it first calls handOver, which returns
// when another director is active, if one can be. LeaveGroups then returns when the routers have had time to notice. The
// agent must keep syncing until then.
func (d *Director) LeaveGroups(ctx context.Context, handOver func()) {
	serves := d.announcer != nil && d.announcer.Status().Serves()
	if serves {
		handOver()
	}
	d.leaving.Store(true)
	d.wake.Tell()
	if serves {
		notify.Sleep(ctx, overlapTime+leaveTime)
	}
}

// maxEventGroups is the number of groups that one event lists.
const maxEventGroups = 100
