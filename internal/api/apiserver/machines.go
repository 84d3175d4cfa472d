package apiserver

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// machines returns what names mean to the caller of r, and the drains that an undrain can end.
func (rs *resources) machines(r *http.Request, service ipvs.ServiceKey) (machine.View, []api.DrainedServer, error) {
	table, err := rs.agent.Table(r.Context(), false) // first, because Drains answers from this node's copy
	if err != nil {
		return machine.View{}, nil, err
	}
	all, err := rs.agent.Drains(r.Context())
	drains, deleted := api.SplitDrains(all)
	return machine.View{Table: table.Table, Deleted: deleted, Names: rs.agent.LocalNames(), Caller: callerOf(r).Grant().Only, Service: service}, drains, err
}

// machineDrain checks the request r to drain the machine d.Name, and returns the function that carries it out.
func (rs *resources) machineDrain(r *http.Request, d ipvs.Drain) (func(context.Context, ipvs.Drain) (api.DrainResult, error), error) {
	view, drains, err := rs.machines(r, d.Service)
	if err != nil {
		return nil, err
	}
	granted := view.Caller
	only := reachOf(d.Target(), granted).Only
	view.Caller = only.Scope()

	m, err := view.Named(d.Name)
	if err != nil {
		return nil, api.NewProblem(api.NotFound, err.Error())
	}
	// A drain that has followed its name to further addresses can still be repeated.
	drained := serversOf(drains, func(o ipvs.Drain) bool {
		return machine.GroupOf(o) == machine.Group{Name: d.Name, Service: d.Service, Only: only}
	})
	if err := m.CheckAlone(); err != nil && slices.ContainsFunc(m.Bearers, func(b netip.AddrPort) bool { return !drained.Has(b) }) {
		return nil, api.NewProblem(api.Refused, err.Error())
	}
	if err := checkMachine(r, view, m, d.Target()); err != nil {
		return nil, err
	}

	return func(ctx context.Context, d ipvs.Drain) (api.DrainResult, error) {
		servers := m.Servers
		if !rs.agent.KeepsNames() {
			servers, d.Name = m.Bearers, ""
		}
		d.Only = only
		return rs.agent.DrainServers(ctx, d, servers, len(granted) > 0)
	}, nil
}

// reachOf returns t as a caller with that scope means it.
func reachOf(t ipvs.Target, granted ipvs.Scope) ipvs.Target {
	if t.Service == (ipvs.ServiceKey{}) && t.Only == "" {
		t.Only = ipvs.ScopeText(granted.String())
	}
	return t
}

// checkMachine is checkServer for all bearers of a name, in the service or the scope of t.
func checkMachine(r *http.Request, view machine.View, m machine.Machine, t ipvs.Target) error {
	granted := callerOf(r).Grant().Only
	if len(granted) == 0 {
		return nil
	}

	asked := t.Only.Scope()
	inReach := func(k ipvs.ServiceKey) bool {
		return asked.Has(k) && (t.Service == ipvs.ServiceKey{} || t.Service == k)
	}
	services := slices.DeleteFunc(m.Bearers.Services(view.Table), func(k ipvs.ServiceKey) bool { return !inReach(k) })
	if other := slices.IndexFunc(services, func(k ipvs.ServiceKey) bool { return !granted.Has(k) }); other >= 0 {
		return forbidden(r, fmt.Sprintf("may not change %s, which also has the server %s; name one service", services[other], m.Name))
	}

	own := func(d ipvs.DeletedServer) bool {
		return inReach(d.Service) && granted.Has(d.Service) && m.Bearers.Has(d.Destination.Addr)
	}
	if len(services) == 0 && !slices.ContainsFunc(view.Deleted, own) {
		return forbidden(r, "may not drain "+m.Name)
	}
	return nil
}

// serversOf returns the servers of some drains.
func serversOf(drains []api.DrainedServer, keep func(ipvs.Drain) bool) machine.Servers {
	var list []netip.AddrPort
	for _, one := range drains {
		if keep(one.Drain) {
			list = append(list, netip.AddrPortFrom(one.Drain.Address, one.Drain.Port))
		}
	}
	return machine.Sorted(list)
}
