package servers

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	drainPoll  = 50 * time.Millisecond                 // between checks of whether the kernel has applied a drain
	teamDrains = ipvs.MaxStoredDrains - ipvs.MaxDrains // limited callers leave the rest to the others
	notLater   = "the drain does not cover services that get the server later"
)

// Drains implements api.Agent.
func (i Inspector) Drains(context.Context) ([]api.DrainedServer, error) {
	state := i.replica.State()
	covered := state.Effective().Drains().Covered(state.Effective().Merged())
	var drains []api.DrainedServer
	for _, d := range state.Effective().Drains().List() {
		d.Since = d.Since.Truncate(time.Second) // see beginning
		drains = append(drains, api.DrainedServer{Drain: d, Services: covered[d.Target()]})
	}
	for _, server := range state.Effective().Drains().Deleted() {
		d := server.Drain()
		d.Since = d.Since.Truncate(time.Second)
		drains = append(drains, api.DrainedServer{Drain: d, Services: []ipvs.ServiceKey{d.Service}, Deleted: &server.Destination})
	}
	slices.SortStableFunc(drains, func(a, b api.DrainedServer) int { return a.Drain.Address.Compare(b.Drain.Address) })
	return drains, nil
}

// DrainedIn returns the services in which a listed drain for a scope holds.
func (i Inspector) DrainedIn(d ipvs.Drain) (services []ipvs.ServiceKey) {
	state := i.replica.State()
	if stored, ok := state.Effective().Drains().Find(d.Target()); ok {
		for _, part := range state.Split(stored) {
			services = append(services, part.Service)
		}
	}
	return services
}

// DrainServer implements api.Agent.
func (i Inspector) DrainServer(ctx context.Context, d ipvs.Drain) (api.DrainResult, error) {
	return i.DrainServers(ctx, d, machine.Servers{netip.AddrPortFrom(d.Address, d.Port)}, false)
}

// KeepsNames implements api.Agent.
func (i Inspector) KeepsNames() bool {
	isOlder := func(m cluster.Member) bool { return m.Waiting == "" && m.Level < feature.Servers }
	return i.replica.State().Level() >= feature.Servers || !slices.ContainsFunc(i.node.State().Members, isOlder)
}

// DrainServers implements api.Agent.
func (i Inspector) DrainServers(ctx context.Context, d ipvs.Drain, servers machine.Servers, limited bool) (api.DrainResult, error) {
	precision := time.Second
	if d.Deadline.Set {
		precision = time.Millisecond
	}
	d.Since = time.Now().UTC().Truncate(precision)
	d.Ended = false

	if _, err := i.replica.Table(ctx, false); err != nil { // to catch up
		return api.DrainResult{}, err
	}
	state, targets := i.replica.State(), servers.Targets(d.Target())
	d.Since = beginning(d, state)
	request, err := drainRequest(state.Effective().Drains(), d, targets, limited)
	if err != nil {
		return api.DrainResult{}, err
	}
	for _, t := range targets {
		// A name leaves the other ports of its address to other names.
		if d.Name == "" && !servers.Has(netip.AddrPortFrom(t.Address, 0)) {
			if err := checkPort(state.Effective(), t); err != nil {
				return api.DrainResult{}, err
			}
		}
	}

	warnings, err := i.foresee(ctx, state, request.Add)
	if err != nil {
		return api.DrainResult{}, err
	}
	result, err := i.changeDrains(ctx, d.By, targets, request)
	if err != nil {
		return result, err
	}

	result.Warnings = slices.Concat(warnings, takenOver(state.Effective().Drains(), d, targets), result.Warnings)
	result.Deadline, result.Ended = lastEnd(i.replica.State().Effective(), result.Services, servers)
	ctx, cancel := reply.InTime(ctx)
	defer cancel()
	for _, t := range targets {
		if result.Pending = i.awaitDrainApplied(ctx, t, result.Ended); result.Pending != "" {
			break
		}
	}
	return result, nil
}

// foresee returns what the drains together do to traffic.
func (i Inspector) foresee(ctx context.Context, before fsm.State, drains []ipvs.Drain) ([]api.Warning, error) {
	after, err := before.PreviewConfirmed(fsm.Command{ID: "plan", Request: fsm.DrainServers{Add: drains}})
	if err != nil {
		return nil, reply.Problem(err)
	}

	warnings := impact.Of(before, after).Warnings
	for _, d := range drains {
		warnings = append(warnings, impact.OfDeadline(before, d, nil)...)
	}
	return append(warnings, i.replica.Breaks(ctx, before, after, nil, nil)...), nil
}

// drainRequest returns the request that adds d for each of the targets.
func drainRequest(have ipvs.Drains, d ipvs.Drain, targets []ipvs.Target, limited bool) (fsm.DrainServers, error) {
	request, scope := fsm.DrainServers{Limit: ipvs.MaxStoredDrains}, d.Only.Scope()
	if limited {
		request.Limit = teamDrains
	}
	for _, t := range targets {
		d.Address, d.Port = t.Address, t.Port
		request.Add = append(request.Add, d)
	}

	asked, own := serversOf(targets), serversOf(targets)
	for _, o := range have.List() {
		if o.By != d.By {
			continue
		}
		own[serverOf(o.Target())] = true
		included := d.Only != "" && asked[serverOf(o.Target())] && o.Service != (ipvs.ServiceKey{}) && scope.Has(o.Service)
		if included && !o.Deadline.Set && len(request.Remove) < ipvs.MaxDrains-1 {
			request.Remove = append(request.Remove, o.Target()) // d takes its place
		}
	}
	if len(own) > ipvs.MaxDrains {
		return request, api.NewProblem(api.Invalid, fmt.Sprintf("%d drained servers, the limit is %d: undrain those that are back", len(own), ipvs.MaxDrains))
	}
	return request, nil
}

// takenOver warns of the drains of other authors that become a part of d, if that is the drain of a name.
func takenOver(have ipvs.Drains, d ipvs.Drain, targets []ipvs.Target) (warnings []api.Warning) {
	for _, t := range targets {
		if o, drained := have.Find(t); drained && d.Name != "" && o.By != d.By {
			author := cmp.Or(o.By, "somebody else")
			if o.Reason != "" {
				author += " (" + o.Reason + ")"
			}
			warnings = append(warnings, api.Warning{Code: impact.Drained, Message: fmt.Sprintf("%s was already drained by %s; ask before you undrain %s, which ends that too", t, author, d.Name)})
		}
	}
	return warnings
}

// checkPort refuses a new drain of a port to which a service with several ports would go on sending clients. IPVS has one
// destination for all ports of such a service, so only a drain of the whole address covers it.
func checkPort(e ipvs.Effective, t ipvs.Target) error {
	if _, repeated := e.Drains().Find(t); repeated || t.Port == 0 {
		return nil
	}

	whole, everyPort := t, netip.AddrPortFrom(t.Address, 0)
	whole.Port = 0
	for _, k := range e.Merged().Covered(whole) {
		_, keepsPorts := e.Merged().Service(k).Destination(everyPort)
		includesPort := slices.ContainsFunc(k.PortRanges(), func(r ipvs.PortRange) bool { return r.First <= t.Port && t.Port <= r.Last })
		if !keepsPorts || !includesPort || e.Drains().Cover(k, everyPort) {
			continue
		}

		remedy := "drain all ports of the server, or name the service that you mean: ipvs-ha server drain "
		if t.Service == k {
			remedy = "drain all ports of that service: ipvs-ha server drain " + k.String() + " "
		}
		return api.NewProblem(api.Refused, fmt.Sprintf("%s was not drained, because %s would still send clients to that port; %s%s",
			serverOf(t), k, remedy, t.Address))
	}
	return nil
}

// beginning returns the Since to store for d. By that time, fsm.State.Split finds the table in which a drain for a scope
// began. It must therefore follow the last revision, even one of the same second, or from a clock that is a little ahead.
func beginning(d ipvs.Drain, s fsm.State) time.Time {
	if history := s.History(); d.Only != "" && len(history) > 0 {
		if last := history[len(history)-1].Time; !last.Before(d.Since) && last.Sub(d.Since) < time.Minute {
			return last.Add(time.Nanosecond)
		}
	}
	return d.Since
}

// UndrainServer implements api.Agent.
func (i Inspector) UndrainServer(ctx context.Context, t ipvs.Target) (api.DrainResult, error) {
	return i.undrain(ctx, []ipvs.Target{t}, ipvs.MaxStoredDrains)
}

// UndrainServers implements api.Agent. Only the batch of a limited caller ends a part of a drain.
func (i Inspector) UndrainServers(ctx context.Context, targets []ipvs.Target) (api.DrainResult, error) {
	return i.undrain(ctx, targets, teamDrains)
}

// undrain ends drains. A drain for a scope that ends in some of its services becomes one drain for each of the others,
// while the cluster has at most limit drains. The server is then no longer drained in services that are added later.
func (i Inspector) undrain(ctx context.Context, targets []ipvs.Target, limit int) (api.DrainResult, error) {
	if _, err := i.replica.Table(ctx, false); err != nil { // to catch up
		return api.DrainResult{}, err
	}
	state, request := i.replica.State(), fsm.DrainServers{Limit: limit}
	have, ends, split := state.Effective().Drains(), map[ipvs.Target]bool{}, map[ipvs.Target]bool{}
	for _, t := range targets {
		ends[t] = true
	}
	servers := serversOf(targets)
	for _, d := range have.List() {
		if d.Only == "" || !servers[serverOf(d.Target())] || ends[d.Target()] {
			continue
		}
		var rest []ipvs.Drain
		parted := false
		for _, part := range state.Split(d) {
			if _, drained := have.Find(part.Target()); ends[part.Target()] {
				split[part.Target()], parted = !drained, true
			} else if !drained || part.Deadline.Set {
				rest = append(rest, part)
			}
		}
		if parted {
			request.Remove, request.Add = append(request.Remove, d.Target()), append(request.Add, rest...)
		}
	}
	request.Remove = append(request.Remove, slices.DeleteFunc(slices.Clone(targets), func(t ipvs.Target) bool { return split[t] })...)
	// A server that returns can push a backup out of the kernels. changeDrains reports an invalid request.
	var broken []api.Warning
	if after, err := state.Preview(fsm.Command{ID: "plan", Request: request}); err == nil {
		broken = i.replica.Breaks(ctx, state, after, nil, nil)
	}
	result, err := i.changeDrains(ctx, "", targets, request)
	if kind := api.KindOf(err); len(request.Add) > 0 && (kind == api.Invalid || kind == api.TooLarge) {
		err = api.NewProblem(kind, fmt.Sprintf("no room for a drain in each of the %d other services of the scope, so undrain the server without naming a service: %v", len(request.Add), err))
	}
	if result.Changed = err == nil; len(split) > 0 {
		result.Warnings = []api.Warning{{Code: impact.Drained, Message: "the server stays drained in any other services of the scope; " + notLater}}
	}
	result.Warnings = append(result.Warnings, broken...)
	return result, err
}

// serverOf returns t for all services.
func serverOf(t ipvs.Target) ipvs.Target { return ipvs.Target{Address: t.Address, Port: t.Port} }

// serversOf returns the set of serverOf each target.
func serversOf(targets []ipvs.Target) map[ipvs.Target]bool {
	servers := map[ipvs.Target]bool{}
	for _, t := range targets {
		servers[serverOf(t)] = true
	}
	return servers
}

// changeDrains commits a request for targets, which concern one machine.
func (i Inspector) changeDrains(ctx context.Context, by string, targets []ipvs.Target, request fsm.DrainServers) (api.DrainResult, error) {
	former := i.replica.State().Effective()
	command := fsm.Command{V: fsm.Version, ID: api.NewID(), By: by, Request: request}
	warnings := i.replica.NoDowngrade(command)
	if _, _, err := i.replica.Propose(ctx, command); err != nil {
		return api.DrainResult{}, err
	}
	servicesIn := func(table ipvs.Table) (keys []ipvs.ServiceKey) {
		for _, t := range targets {
			keys = append(keys, table.Covered(t)...)
		}
		slices.SortFunc(keys, ipvs.ServiceKey.Compare)
		return slices.Compact(keys)
	}
	state := i.replica.State()
	result := api.DrainResult{Services: servicesIn(state.Table()), Warnings: warnings}
	for _, t := range targets {
		result.Servers = append(result.Servers, netip.AddrPortFrom(t.Address, t.Port))
	}
	result.Servers = machine.Sorted(result.Servers)

	// An undrain adds drains too if it splits one, but none for its own targets.
	drains := len(request.Add) > 0 && request.Add[0].Target() == targets[0]
	if drains {
		// The former table also has a deleted server that this drain has just ended.
		all := slices.Concat(servicesIn(state.Effective().Merged()), servicesIn(former.Merged()))
		slices.SortFunc(all, ipvs.ServiceKey.Compare)
		result.Deleted = len(result.Services) == 0 && len(all) > 0
		result.Services = slices.Compact(all)
	}
	result.Changed = slices.ContainsFunc(request.Add, func(d ipvs.Drain) bool { return changes(d, former, result) })
	return result, nil
}

// awaitDrainApplied waits until the directors send no new connections to t and, if its deadline has ended, have none.
// If ctx ends first, it returns the reason. It asks the kernel, because a drain does not change the table's revision.
func (i Inspector) awaitDrainApplied(ctx context.Context, t ipvs.Target, ended bool) (reason string) {
	for {
		c, err := i.Connections(ctx, t)
		// A socket notices the timeout a moment before ctx does, and its error must not replace a known reason.
		end, limited := ctx.Deadline()
		timeLeft := ctx.Err() == nil && (!limited || time.Now().Before(end))
		switch {
		case err == nil && ended && c.Open > 0:
			reason = fmt.Sprintf("the kernel of %s still has %d connections to it", c.Node, c.Open)
		case err == nil && c.Receiving == 0:
			return ""
		case err == nil:
			reason = fmt.Sprintf("the kernel of %s still sends new connections to %d destinations", c.Node, c.Receiving)
		case timeLeft || reason == "":
			reason = err.Error()
		}
		if !notify.Sleep(ctx, drainPoll) {
			return reason
		}
	}
}
