package apiserver

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A drain without a service also holds in the services that get the server later. A caller who may change only some
// services therefore gets a drain for its scope. The stored state of older releases may have one for each of its
// services instead, or one for all. The same request ends any of these.

// perService replaces each drain for a scope with one for each service that has none of its own.
func (rs *resources) perService(ctx context.Context, drains []api.DrainedServer) ([]api.DrainedServer, error) {
	list, parts := []api.DrainedServer{}, []api.DrainedServer{}
	for _, one := range drains {
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case one.Drain.Only == "":
			list = append(list, one)
			continue
		}
		for _, k := range rs.agent.DrainedIn(one.Drain) {
			part := api.DrainedServer{Drain: one.Drain}
			part.Drain.Service, part.Drain.Only = k, ""
			if _, has := slices.BinarySearchFunc(one.Services, k, ipvs.ServiceKey.Compare); has {
				part.Services = []ipvs.ServiceKey{k}
			}
			parts = append(parts, part)
		}
	}
	list = append(list, parts...)
	slices.SortStableFunc(list, func(a, b api.DrainedServer) int {
		return cmp.Or(a.Drain.Address.Compare(b.Drain.Address), cmp.Compare(a.Drain.Port, b.Drain.Port), a.Drain.Service.Compare(b.Drain.Service))
	})
	return slices.CompactFunc(list, func(a, b api.DrainedServer) bool {
		return a.Drain.Target() == b.Drain.Target() && a.Deleted == b.Deleted
	}), nil
}

// checkServer returns the services with a destination that t covers, or an error unless the caller of r may change
// them all. It returns none for a caller without limits.
func (rs *resources) checkServer(r *http.Request, t ipvs.Target) ([]ipvs.ServiceKey, error) {
	scope := callerOf(r).Grant().Only
	if len(scope) == 0 {
		return nil, nil
	}
	view, err := rs.agent.Table(r.Context(), false)
	if err != nil {
		return nil, err
	}
	services := view.Table.Covered(t)
	// A deleted server gives no right to end the drain of another caller.
	if len(services) == 0 && r.Method == http.MethodPost {
		if services, err = rs.deletedFrom(r.Context(), t, scope); err != nil {
			return nil, err
		}
	}
	if len(services) == 0 && !scope.Has(t.Service) {
		return nil, forbidden(r, "may not drain or undrain "+t.String())
	}
	if other := slices.IndexFunc(services, func(k ipvs.ServiceKey) bool { return !scope.Has(k) }); other >= 0 {
		return nil, forbidden(r, fmt.Sprintf("may not change %s, which also has the server %s; name one service", services[other], t.Address))
	}
	return services, nil
}

// deletedFrom returns the services in scope that keep a server of t for their delete_delay.
func (rs *resources) deletedFrom(ctx context.Context, t ipvs.Target, scope ipvs.Scope) (services []ipvs.ServiceKey, err error) {
	drains, err := rs.agent.Drains(ctx)
	for _, one := range drains {
		if k := one.Drain.Service; one.Deleted != nil && t.Covers(k, one.Deleted.Addr) && scope.Has(k) {
			services = append(services, k)
		}
	}
	slices.SortFunc(services, ipvs.ServiceKey.Compare)
	return slices.Compact(services), err
}

// addressDrain checks the request r to drain d.Address, and returns the function that carries it out.
func (rs *resources) addressDrain(r *http.Request, d ipvs.Drain) (func(context.Context, ipvs.Drain) (api.DrainResult, error), error) {
	services, err := rs.checkServer(r, d.Target())
	if len(services) == 0 {
		return rs.agent.DrainServer, err
	}
	return func(ctx context.Context, d ipvs.Drain) (api.DrainResult, error) {
		d.Only = reachOf(d.Target(), callerOf(r).Grant().Only).Only
		return rs.agent.DrainServers(ctx, d, machine.Servers{netip.AddrPortFrom(d.Address, d.Port)}, true)
	}, nil
}

// undrain ends the drains from drainsMeant. A limited caller's are always a batch, for which the agent has a lower limit.
func (rs *resources) undrain(ctx context.Context, scope ipvs.Scope, targets []ipvs.Target) (api.DrainResult, error) {
	if len(targets) > 1 || len(scope) > 0 {
		return rs.agent.UndrainServers(ctx, targets)
	}
	return rs.agent.UndrainServer(ctx, targets[0])
}

// drainsMeant returns those of the drains that the request r to undrain t ends. If there are none, it returns t.
func (rs *resources) drainsMeant(r *http.Request, drains []api.DrainedServer, t ipvs.Target) (meant []ipvs.Target, err error) {
	scope, none := callerOf(r).Grant().Only, ipvs.ServiceKey{}
	if len(scope) == 0 && t.Service != none {
		return []ipvs.Target{t}, nil
	}
	exact := slices.ContainsFunc(drains, func(d api.DrainedServer) bool { return d.Drain.Target() == t })
	widely := t.Service == none && (len(scope) > 0 || !exact)
	for _, one := range drains {
		d := one.Drain
		if !widely || d.Address != t.Address || d.Port != t.Port || t.Only != "" && t.Only != d.Only {
			continue
		}
		part := d.Service != none && scope.Has(d.Service) && strings.HasPrefix(d.By, token{}.Author(""))
		own := d.Service == none && d.Only == "" && d.By == callerOf(r).Author("")
		if part || own || d.Only != "" && scope.Covers(d.Only.Scope()) {
			meant = append(meant, d.Target())
		} else if d.Only != "" { // of a wider scope: it ends in the caller's services
			for _, k := range slices.DeleteFunc(slices.Clone(one.Services), func(k ipvs.ServiceKey) bool { return !scope.Has(k) }) {
				meant = append(meant, ipvs.Target{Address: t.Address, Port: t.Port, Service: k})
			}
		}
	}
	if len(meant) == 0 {
		if _, err := rs.checkServer(r, t); err != nil {
			return nil, err
		}
		meant = []ipvs.Target{t}
	}
	return meant, nil
}
