package status

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// LeaseOf returns state as if the lease of the named group were the leader's.
func LeaseOf(state cluster.State, group string) cluster.State {
	if group == api.DefaultGroup {
		return state
	}
	var g cluster.GroupState
	if i := slices.IndexFunc(state.Groups, func(g cluster.GroupState) bool { return g.Name == group }); i >= 0 {
		g = state.Groups[i]
	}
	state.Active, state.ActiveName = g.Owner, g.OwnerName
	state.Stretch, state.StretchObstacle, state.Failback = g.Stretch, "", g.Failback
	p := &state.Pair
	p.Alone, p.PeerServes, p.PeerAlone = g.Alone && g.Owner != p.Peer, g.PeerServes, g.Alone && g.PeerServes
	p.Others = slices.Clone(p.Others)
	for i := range p.Others { // they tell only of their default group
		p.Others[i].Serves = p.Others[i].Serves && p.Others[i].Yields
	}
	return state
}

// holdings returns a view for the default group, and one for each group with one owner. In each, the addresses, the
// lease and the members' roles are those of that group, so that the same rules judge all.
func (v view) holdings() []view {
	v.vacant = len(v.owned) > 0 && len(v.groups)+v.vips+v.services[api.DefaultGroup].Total == 0
	list := []view{v.of(api.DefaultGroup, v.table, v.vips)}
	for _, g := range v.owned {
		table := v.table.owned[g.Name]
		list = append(list, v.of(g.Name, table, len(table.addresses)))
	}
	return list
}

func (v view) of(group string, table outline, vips int) view {
	v.group, v.table, v.vips, v.state, v.nodes = group, table, vips, LeaseOf(v.state, group), slices.Clone(v.nodes)
	for i, n := range v.nodes {
		v.nodes[i] = n.For(group)
		v.nodes[i].Faults = n.Faults // the default group's view lists them for all
	}
	return v
}

// named reports whether v is the view of a group other than the default one.
func (v view) named() bool { return v.group != "" && v.group != api.DefaultGroup }

// afar reports whether the owner of v's group is heard only through another voter.
func (v view) afar() bool {
	return slices.ContainsFunc(v.state.Groups, func(g cluster.GroupState) bool { return g.Name == v.group && g.Afar })
}

// inUse returns the names of the groups of both kinds, and that of the default group unless it is vacant.
func (v view) inUse() (names []string) {
	for _, g := range slices.Concat(v.groups, v.owned) {
		names = append(names, g.Name)
	}
	if !v.vacant {
		names = append(names, api.DefaultGroup)
	}
	return names
}

// concerns reports whether f counts in v.
func (v view) concerns(f api.Fault) bool { return v.group == "" || f.Concerns(v.group) }

// servesAny reports whether n is the owner of any group, which may be the default one.
func servesAny(n api.NodeStatus) bool { return n.Serving != nil || len(n.OwnedGroups()) > 0 }

// begin finds the serving director of the group in v, and returns the review of that group. The first must be the
// default group, which brings the faults of the members and of the cluster.
func (all *findings) begin(v view) *review {
	r := &review{view: v, findings: all}
	var reported []api.Fault
	r.serving, reported = v.reported()
	if r.serving != nil {
		if i := slices.IndexFunc(v.nodes, func(n api.NodeStatus) bool { return n.Name == r.serving.Node && n.State != api.StateUnreachable }); i >= 0 {
			r.owner = &v.nodes[i]
		}
	}
	if !v.named() {
		all.faults = reported
		return r
	}
	for _, f := range reported {
		switch {
		case f.Code == string(fault.TwoPrimaries):
			all.faults = reply.AddFor(all.faults, v.group, f)
		case f.Severity == api.Outage:
			r.withdraw(f)
		}
	}
	return r
}

// withdraw adds the outage of a group that has no owner because of cause.
func (r *review) withdraw(cause api.Fault) {
	reason := cmp.Or(cause.Reason, sentence(cause), cause.Cause())
	f := r.add(fault.GroupWithdrawn, "has no owner: "+reason)
	if f.Remedy = cmp.Or(cause.Remedy, f.Remedy); len(cause.Nodes) == 1 {
		f.Remedy = strings.ReplaceAll(f.Remedy, "NODE", cause.Nodes[0])
	}
	impact := r.allVIPs()
	unheard := func(n api.NodeStatus) bool {
		return n.Role == api.RoleDirector && n.State == api.StateUnreachable && !r.state.Pair.HearsPeer
	}
	if code := fault.Code(cause.Code); code == fault.CutOff || code != fault.NoMajority && code != fault.VIPRegrouping && slices.ContainsFunc(r.nodes, unheard) {
		impact += uncertain
		r.unheard = true
	}
	raise(f, impact, reason)
	r.moving = r.moving || cause.Code == string(fault.Takeover)
}

// waitsFor returns the fault of addresses whose change of groups these directors have not confirmed.
func waitsFor(names []string, why string, state cluster.State) api.Fault {
	f := reply.Fault(fault.VIPRegrouping, "a change of groups waits for "+shorten.SomeOf(names)+", which "+why)
	f.Severity, f.Remedy = api.Attention, "start the agent there, or repair its faults or the network; if it is lost for good: "+reply.GoOnWithout(state, names[0])
	return f
}

// regrouping returns why addresses that are changing groups still have no owner, and whether that is an outage yet.
// It replaces what the leader has reported.
func (r *review) regrouping() (f api.Fault, overdue bool) {
	f, overdue = reply.Fault(fault.VIPRegrouping, "a change of groups waits until every director has confirmed it"), !r.table.changed
	if reported := r.find("", fault.VIPRegrouping); reported != nil {
		f, overdue = *reported, true
		r.faults = slices.DeleteFunc(r.faults, func(o api.Fault) bool { return o.Code == f.Code })
	}
	var silent []string
	for i, m := range r.state.Members {
		if !m.Witness && m.Waiting == "" && r.nodes[i].State == api.StateUnreachable {
			silent = append(silent, m.Name)
		}
	}
	if len(silent) > 0 {
		return waitsFor(silent, "cannot be reached", r.state), true
	}
	return f, overdue
}

// waitingVIPs judges the addresses that nobody serves because they are changing groups. parts are the reviews of
// view.holdings.
func (r *review) waitingVIPs(parts []*review) string {
	waiting := r.table.waiting
	if len(waiting) == 0 {
		return api.ConditionMet
	}
	f, overdue := r.regrouping()
	for _, p := range parts {
		if overdue && p.vips == 0 && p.named() {
			p.withdraw(f)
			waiting = without(waiting, p.table.waiting)
		}
	}
	if len(waiting) > 0 {
		what := shorten.AndMore(waiting[0].String(), len(waiting))
		if f.Address, f.More, f.Object = waiting[0], len(waiting)-1, "vip "+what; overdue {
			raise(&f, nobodyServes+" "+what, f.Message)
		}
		r.faults = append(r.faults, f)
	}
	if overdue {
		return api.ConditionUnmet
	}
	return api.ConditionExcused
}

// describe returns the summary of g, which r has reviewed.
func (r *review) describe(g ipvs.Group) api.GroupSummary {
	s := r.summary(g)
	s.OneOwner, s.Prefer = true, g.Prefer
	s.Owner, s.Waiting = r.whoServes(), slices.DeleteFunc(slices.Clone(s.VIPs), func(a netip.Addr) bool { return !slices.Contains(r.table.waiting, a) })
	for _, n := range r.nodes {
		if n.Eligible && n.State == api.StateStandby {
			s.Standby = append(s.Standby, n.Name)
		}
	}
	if p := r.state.Pair; p.PeerServes && slices.Contains(s.Unknown, p.PeerName) { // its beacons say so
		s.Serving, s.Unknown = append(s.Serving, p.PeerName), []string{}
	}
	return s
}
