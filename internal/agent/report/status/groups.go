package status

import (
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A director without packets is suspect once routers have had time to learn its route, and if the others get more
// than chance explains. The rates are per second and serving director.
const (
	routeSeconds    = 30 // BGP's usual advertisement interval
	manyConnections = 5  // routers spread flows, so only many flows must reach everybody
	manyPackets     = 10 // these may belong to a single flow, and are worth only a note
)

// summaries returns what the directors do for each anycast group.
func (v view) summaries() (list []api.GroupSummary) {
	for _, g := range v.groups {
		list = append(list, v.summary(g))
	}
	return list
}

func (v view) summary(g ipvs.Group) api.GroupSummary {
	s := api.GroupSummary{
		Name: g.Name, VIPs: g.VIPs[:min(len(g.VIPs), api.MaxGroupVIPs)], VIPCount: len(g.VIPs), ServeOne: g.ServeOne,
		Serving: []string{}, Reserve: []string{}, Withdrawn: []string{}, Unknown: []string{},
	}
	for i, n := range v.nodes {
		if n.Role != api.RoleDirector || i < len(v.state.Members) && v.state.Members[i].Waiting != "" {
			continue
		}
		switch n.Group(g.Name).State {
		case api.GroupServing:
			s.Serving = append(s.Serving, n.Name)
		case api.GroupReserve:
			s.Reserve = append(s.Reserve, n.Name)
		case api.GroupWithdrawn:
			s.Withdrawn = append(s.Withdrawn, n.Name)
		default:
			s.Unknown = append(s.Unknown, n.Name)
		}
	}
	return s
}

// onlyGroups reports whether the addresses need no owner in this view, because other groups have them all.
func (v view) onlyGroups() bool { return len(v.groups)+len(v.owned) > 0 && v.vips == 0 }

// needsMajority reports whether traffic stops without a majority.
func (v view) needsMajority() bool {
	return !v.onlyGroups() || len(v.owned) > 0 || slices.ContainsFunc(v.groups, func(g ipvs.Group) bool { return g.NoFallback })
}

// announced looks for a director that announces all addresses of each group, and adds the faults that only the state
// of all directors reveals.
func (r *review) announced() string {
	result := api.ConditionMet
	for _, s := range r.summaries() {
		whole := func(n api.NodeStatus) bool {
			g := n.Group(s.Name)
			return g.State == api.GroupServing && g.Reason == ""
		}
		var f api.Fault
		switch {
		case slices.ContainsFunc(r.nodes, whole):
			if f = r.starved(s); len(f.Nodes) == 0 {
				continue
			}
		case len(s.Serving) > 0:
			f = reply.Fault(fault.GroupPartial, "no director serves all of its addresses ("+r.reasons(s)+")")
			if a := r.unannounced(s); a.IsValid() {
				f.Address = a
				raise(&f, nobodyServes+" "+a.String(), "no director can announce it ("+r.reasons(s)+")")
			}
		case s.ServeOne && r.rivalServing() != nil:
			f = reply.Fault(fault.GroupWithdrawn, "no member serves it, because "+r.node+" leaves it to "+r.rivalServing().Node)
			f.Severity = api.Attention
		case len(s.Reserve) > 0:
			f = reply.Fault(fault.GroupInReserve, "no director serves it, so routers use the reserves ("+r.reasons(s)+")")
			if len(s.Unknown) > 0 {
				f.Message = "no reachable director serves it, so routers may use the reserves (" + r.reasons(s) + ")"
			}
			if why := r.uselessReserves(s); why != "" {
				r.loseGroup(&f, s, why+" ("+r.reasons(s)+")")
			}
		case r.rivalServing() != nil:
			f = reply.Fault(fault.GroupWithdrawn, "no member announces it ("+r.reasons(s)+"); ask "+r.rivalServing().Node+", which is no member, whether it does")
			f.Severity = api.Attention
		default:
			f = reply.Fault(fault.GroupWithdrawn, "no director announces it ("+r.reasons(s)+")")
			r.loseGroup(&f, s, f.Message)
		}
		if f.Code != string(fault.NoPackets) {
			result = api.ConditionUnmet
		}
		f.Group, f.Object = s.Name, "group "+s.Name
		r.faults = append(r.faults, f)
	}
	return result
}

// loseGroup makes f the outage of a group.
func (r *review) loseGroup(f *api.Fault, s api.GroupSummary, reason string) {
	impact := nobodyServes + " group " + s.Name
	if len(s.Unknown) > 0 {
		impact += uncertain
	}
	raise(f, impact, reason)
}

// uselessReserves says why no reserve of a group can serve its clients, or returns "".
func (r *review) uselessReserves(s api.GroupSummary) string {
	verdict := r.verdict(s)
	if !verdict.Lost || verdict.Causes[0].Kind != clients.Program {
		return ""
	}
	for _, n := range r.nodes {
		replica := func(t api.Tracked) bool { return t.Primary && t.State == api.TrackedFailing && t.Concerns(s.Name) }
		if slices.Contains(s.Reserve, n.Name) && slices.ContainsFunc(n.Track, replica) {
			return "no director that announces it is a working primary"
		}
	}
	return "the program is dead on every director that announces it"
}

// unannounced returns an address of a group that every director says it cannot announce, if there is one.
func (r *review) unannounced(s api.GroupSummary) netip.Addr {
	for _, a := range s.VIPs {
		able := func(n api.NodeStatus) bool {
			return n.Role == api.RoleDirector && !slices.ContainsFunc(n.Faults, func(f api.Fault) bool {
				return f.Code == string(fault.Anycast) && f.Address == a && f.Severity != api.Note
			})
		}
		if !slices.ContainsFunc(r.nodes, able) {
			return a
		}
	}
	return netip.Addr{}
}

// groupsWorking judges what the directors that serve anycast groups track.
func (r *review) groupsWorking() string {
	var results []string
	for _, n := range r.nodes {
		for _, t := range n.Track {
			if !t.OwnerOnly && slices.ContainsFunc(n.Groups, func(g api.GroupStatus) bool { return !g.OneOwner && g.State == api.GroupServing && t.Concerns(g.Name) }) {
				results = append(results, r.passes(n, t))
			}
		}
	}
	if r.find("", fault.GroupWithdrawn, fault.GroupInReserve) != nil {
		return api.ConditionUnmet
	}
	return worst(results...)
}

// reasons says why the directors do not serve a group.
func (v view) reasons(s api.GroupSummary) string {
	var causes []api.Fault
	for _, n := range v.nodes {
		if g := n.Group(s.Name); g.Reason != "" {
			causes = join(causes, api.Fault{Nodes: []string{n.Name}, Message: g.Reason})
		}
	}
	if len(s.Unknown) > 0 {
		causes = append(causes, api.Fault{Nodes: s.Unknown, Message: "unknown"})
	}
	return shorten.Join(causes, "; ", func(c api.Fault) string { return shorten.SomeOf(c.Nodes) + ": " + c.Message })
}

// starved returns a fault whose nodes serve a group, but get none of its packets. The agent cannot see BGP sessions,
// so this is the only sign of a broken one.
func (v view) starved(s api.GroupSummary) api.Fault {
	f := reply.Fault(fault.NoPackets, "serves, but gets no packets while other directors do; its BGP session is probably down")
	var packets, connections uint64
	for _, n := range v.nodes {
		g := n.Group(s.Name)
		if t := g.Traffic; t != nil {
			packets, connections = packets+t.PacketsPerSecond, connections+t.ConnectionsPerSecond
			if g.State == api.GroupServing && t.PacketsPerSecond == 0 && g.Seconds-t.AgeSeconds >= routeSeconds {
				f.Nodes = append(f.Nodes, n.Name)
			}
		}
	}
	switch serving := uint64(len(s.Serving)); {
	case connections >= manyConnections*serving:
	case packets >= manyPackets*serving:
		f.Severity, f.Message = api.Note, "serves, but gets no packets while other directors do; with so few new connections, that may be chance"
	default:
		f.Nodes = nil
	}
	return f
}
