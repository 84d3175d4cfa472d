package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/clients"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// describeDefault returns the summary of the group default, which r has reviewed.
func (r *review) describeDefault() api.GroupSummary {
	waiting := slices.DeleteFunc(slices.Clone(r.table.waiting), func(a netip.Addr) bool { return r.groupOf(a) != api.DefaultGroup })
	all := slices.Concat(r.table.addresses, waiting)
	slices.SortFunc(all, netip.Addr.Compare)
	g := clients.Default(api.Status{Nodes: r.nodes, Serving: r.whoServes(), VIPCount: r.vips + len(waiting)})
	g.VIPs = append(g.VIPs, all[:min(len(all), api.MaxGroupVIPs)]...)
	g.Waiting = waiting[:min(len(waiting), api.MaxGroupVIPs)]
	return g
}

// groupOf returns the name of the group that has an address.
func (v view) groupOf(a netip.Addr) string {
	for _, groups := range []ipvs.Groups{v.owned, v.groups} {
		if i := slices.IndexFunc(groups, func(g ipvs.Group) bool { return slices.Contains(g.VIPs, a) }); i >= 0 {
			return groups[i].Name
		}
	}
	return api.DefaultGroup
}

// ofAnycast returns a review of one anycast group, which has no owner.
func (r *review) ofAnycast(g api.GroupSummary) *review {
	own := review{view: r.view, findings: r.findings, unheard: len(g.Unknown) > 0}
	own.group, own.vips = g.Name, g.VIPCount
	return &own
}

// verdict returns what the clients of g get, by the faults so far.
func (r *review) verdict(g api.GroupSummary) clients.Verdict {
	f := clients.FactsOf(api.Status{Nodes: r.reports, Faults: r.faults}, g, r.groupOf)
	f.Services, f.Networks = r.services[g.Name], r.table.networks
	// Half of a pair needs nobody's consent to serve.
	silentPeer := r.state.Pair.Peer != "" && !r.state.Pair.HearsPeer && len(g.Unknown) > 0
	f.Unheard = r.unheard || silentPeer || g.Name == api.DefaultGroup && r.mayMissTheLeader()
	return clients.Judge(f)
}

// mayMissTheLeader reports whether a director that this node cannot reach may lead without its knowledge.
func (r *review) mayMissTheLeader() bool {
	unheard := func(n api.NodeStatus) bool { return n.Role == api.RoleDirector && n.State == api.StateUnreachable }
	// The lease's messages may pass a firewall that stops the reports.
	hasLease := func(n api.NodeStatus) bool { return unheard(n) && n.Name == r.state.ActiveName }
	mayBePrimary := r.find("", fault.NoPrimary) != nil && slices.ContainsFunc(r.nodes, hasLease)
	return mayBePrimary || r.find("", fault.Election) != nil && slices.ContainsFunc(r.nodes, unheard)
}

// judgeClients adds to g what its clients get, and makes outages of the faults behind that.
func (r *review) judgeClients(g *api.GroupSummary) {
	verdict := r.verdict(*g)
	if verdict.State == "" {
		return
	}
	g.Clients, g.Why = verdict.State, verdict.Why()
	r.verdicts = append(r.verdicts, verdict)
	raised := map[clients.Kind]bool{}
	// The diagnoses come first, so that a port's outage can join theirs.
	isMeasured := func(c clients.Cause) bool { return c.Kind == clients.Measured }
	diagnoses := slices.DeleteFunc(slices.Clone(verdict.Causes), isMeasured)
	ports := slices.DeleteFunc(slices.Clone(verdict.Causes), func(c clients.Cause) bool { return !isMeasured(c) })
	for _, c := range slices.Concat(diagnoses, ports) {
		impact := ""
		if c.Outage && !raised[c.Kind] {
			impact = r.impactOf(c, verdict)
		}

		switch f := r.ownersFault(c); {
		case c.Kind == clients.Measured:
			raised[c.Kind] = r.blamePort(c, impact) || raised[c.Kind]
		case impact == "":
		case f != nil && f.Severity != api.Note && r.vips > 0:
			r.blameFor(f, impact, r.hasVIPs()+c.Text)
			raised[c.Kind] = true
		case c.Kind == clients.Program:
			raised[c.Kind] = r.blameListener(c, impact)
		case c.Kind == clients.Servers:
			raised[c.Kind] = r.blameServers(c, impact)
		}
	}
}

// impactOf returns api.Fault.Impact for the outage that a cause of the verdict makes.
func (r *review) impactOf(c clients.Cause, verdict clients.Verdict) string {
	switch {
	case c.Reach != clients.Everyone || c.Unsure || !verdict.Lost || c.Presumed:
		return someOutage + r.label(" in")
	case verdict.Elsewhere:
		return r.allVIPs() + uncertain
	}
	return r.allVIPs()
}

// ownersFault returns the fault of the owner that shows a cause, or nil. The start of a program is no outage.
func (r *review) ownersFault(c clients.Cause) *api.Fault {
	if r.owner == nil || r.owner.Name != c.Node {
		return nil
	}
	switch i := slices.IndexFunc(r.owner.Track, func(t api.Tracked) bool { return t.Cause == c.Text }); {
	case c.Kind == clients.CutOff && c.Fault.Code != "":
		return r.find(c.Node, fault.VIPIsolated)
	case c.Kind == clients.Program && i >= 0:
		return r.trackedFault(*r.owner, r.owner.Track[i])
	}
	return nil
}

// hasVIPs begins the reason for an outage that has an owner.
func (r *review) hasVIPs() string {
	if r.vips == 1 {
		return r.owner.Name + " has the VIP, but "
	}
	return r.owner.Name + " has the VIPs, but "
}

// blameServers makes an outage of the fault of services that c stands for, and reports whether there is one. Servers
// that are drained, or have had no check yet, have none.
func (r *review) blameServers(c clients.Cause, impact string) bool {
	shows := func(f api.Fault) bool { return f.Severity != api.Note && slices.Contains(c.Codes, fault.Code(f.Code)) }
	i := slices.IndexFunc(r.faults, func(f api.Fault) bool { return shows(f) && r.standsFor(f, c) })
	if i >= 0 {
		f := &r.faults[i]
		reason := fmt.Sprintf("in %s, %s", f.Object, f.Message)
		switch {
		case c.Node != "":
			reason = f.Object + ": " + f.Message
		case r.services[r.group].Total > 1:
			reason = fmt.Sprintf("no service has enough healthy servers (%s)", f.Cause())
		}
		r.own(f)
		raise(f, impact, reason)
		return true
	}
	// A fault that stands for services of several groups stays as it is.
	if i = slices.IndexFunc(r.faults, shows); i >= 0 {
		f := r.add(fault.Code(r.faults[i].Code), c.Text)
		f.Service = c.Fault.Service
		raise(f, impact, c.Text)
	}
	return i >= 0
}

// standsFor reports whether f tells of c, and of no service outside the group of v.
func (v view) standsFor(f api.Fault, c clients.Cause) bool {
	if len(v.groups)+len(v.owned) == 0 {
		return true
	}
	// A director has a fault for each service, whereas one of the health checks may stand for several.
	return f.Service == c.Fault.Service && f.Service.FWMark == 0 && (f.More == 0 || c.Node != "")
}

// service sums up what the clients of all groups get. The title is that of the worst cause.
func (r *review) service() (service, title string) {
	var worst []clients.Cause
	lost := 0
	for _, v := range r.verdicts {
		if len(v.Causes) == 0 {
			continue
		}
		c := v.Causes[0]
		if v.Lost && !c.Presumed || c.Kind == clients.NoReport && c.Outage {
			lost++
		}
		// A fault tells of a director that sends no report.
		if c.Kind != clients.NoReport || c.Outage {
			worst = append(worst, c)
		}
	}
	slices.SortStableFunc(worst, clients.WorstFirst)
	for _, c := range worst {
		if c.Fault.Code == string(fault.VIPWaits) {
			c.Title = r.heldByOthers()
		}
		title = cmp.Or(title, c.Title)
	}
	switch {
	case len(r.verdicts) == 0 && r.serving != nil:
		return api.ServiceIdle, ""
	case lost == len(r.verdicts):
		return api.ServiceNone, title
	case len(worst) > 0:
		return api.ServicePartial, title
	case r.weakened(), r.find("", fault.FewHealthyServers, fault.ServersDown) != nil:
		return api.ServiceDegraded, ""
	}
	return api.ServiceFull, ""
}

// heldByOthers names the VIPs of all groups that wait for another program. Directors may differ about a group for a moment.
func (r *review) heldByOthers() string {
	seen, count := map[ipvs.GroupNames]bool{}, 0
	for _, f := range r.faults {
		if f.Code == string(fault.VIPWaits) && !seen[f.Groups] {
			seen[f.Groups] = true
			count += f.More + 1
		}
	}
	return "another program has " + shorten.AndMore(r.find("", fault.VIPWaits).Address.String(), count)
}
