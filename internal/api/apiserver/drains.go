package apiserver

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"strconv"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func (rs *resources) getDrains(w http.ResponseWriter, r *http.Request) error {
	split, err := boolQuery(r, "per_service")
	if err != nil {
		return err
	}
	drains, err := rs.agent.Drains(r.Context())
	if err == nil && split {
		drains, err = rs.perService(r.Context(), drains)
	}
	if err != nil {
		return err
	}
	drains = append([]api.DrainedServer{}, drains...)
	for i := range drains {
		drains[i].Services = orEmpty(drains[i].Services)
	}
	return writeJSON(w, drains)
}

func (rs *resources) postDrain(w http.ResponseWriter, r *http.Request) error {
	var d ipvs.Drain
	if err := readJSON(r, &d); err != nil {
		return err
	}
	switch {
	case d.Address.IsValid():
		d.Name = "" // a listed drain may be repeated, and then keeps its name
	case d.Port != 0:
		return api.NewProblem(api.Malformed, "port: a name stands for all its ports; give the address instead")
	}
	if d.Only != "" {
		scope, err := ipvs.ParseScope(string(d.Only))
		if err != nil || d.Service != (ipvs.ServiceKey{}) {
			return api.NewProblem(api.Malformed, "only: want prefixes or keys of services, with commas between them, in a drain without a service")
		}
		if d.Only = ipvs.ScopeText(scope.String()); !callerOf(r).Grant().Only.Covers(scope) {
			return forbidden(r, "may not drain "+machine.Describe(d.Name, d.Target()))
		}
	}
	prepare := rs.addressDrain
	if d.Name != "" {
		prepare = rs.machineDrain
	}
	drain, err := prepare(r, d)
	if err != nil {
		return err
	}
	op := operation{kind: api.EventServerDrained, did: "drained the server " + machine.Describe(d.Name, d.Target()), by: d.By, reason: d.Reason}
	if d.Deadline.Set {
		op.did += " with a deadline of " + d.Deadline.After.String()
	}
	d.By, d.Reason = author(r, d.By), cmp.Or(d.Reason, r.URL.Query().Get("message"))
	return answerDrain(rs.agent, w, r, op, func(ctx context.Context) (api.DrainResult, error) {
		return drain(ctx, d)
	})
}

func (rs *resources) deleteDrain(w http.ResponseWriter, r *http.Request) error {
	query, read := r.URL.Query(), readTarget
	name := query.Get("name")
	if name != "" {
		if query.Has("address") || query.Has("port") {
			return api.NewProblem(api.Malformed, "name: give either this, or an address and perhaps a port")
		}
		read = readReach
	}
	t, err := read(r)
	if err != nil {
		return err
	}

	u := undrain{rs: rs, r: r}
	if u.view, u.drains, err = rs.machines(r, t.Service); err != nil {
		return err
	}
	if name != "" {
		err = u.byName(name, t)
	} else {
		err = u.byAddress(t)
	}
	stay := u.staying(t)
	if err != nil {
		return withStaying(err, stay)
	}

	op := operation{kind: api.EventServerUndrained, did: "undrained the server " + machine.Describe(name, t)}
	return answerDrain(rs.agent, w, r, op, func(ctx context.Context) (api.DrainResult, error) {
		result, err := rs.undrain(ctx, u.view.Caller, u.ends)
		result.Warnings = append(result.Warnings, stay...)
		return result, withStaying(err, stay)
	})
}

func (rs *resources) getConnections(w http.ResponseWriter, r *http.Request) error {
	t, err := readTarget(r)
	if err != nil {
		return err
	}
	connections, err := rs.agent.Connections(r.Context(), t)
	if err != nil {
		return err
	}
	return writeJSON(w, connections)
}

func answerDrain(agent api.Agent, w http.ResponseWriter, r *http.Request, op operation, change func(context.Context) (api.DrainResult, error)) error {
	var result api.DrainResult
	err := perform(agent, r, op, func(ctx context.Context) (_ bool, err error) {
		result, err = change(ctx)
		return result.Changed, err
	})
	if err != nil {
		return err
	}
	result.Services = orEmpty(result.Services)
	return writeJSON(w, result)
}

// readTarget reads the server that the query of r names.
func readTarget(r *http.Request) (t ipvs.Target, err error) {
	if t, err = readReach(r); err != nil {
		return t, err
	}
	query := r.URL.Query()
	if t.Address, err = netip.ParseAddr(query.Get("address")); err != nil {
		return t, api.NewProblem(api.Malformed, "address: "+err.Error())
	}
	if text := query.Get("port"); text != "" {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return t, api.NewProblem(api.Malformed, "port "+strconv.Quote(text)+": want 0 to 65535")
		}
		t.Port = uint16(port)
	}
	return t, nil
}

// readReach reads the service and the scope in the query of r.
func readReach(r *http.Request) (t ipvs.Target, err error) {
	query := r.URL.Query()
	if text := query.Get("service"); text != "" {
		if t.Service, err = ipvs.ParseServiceKey(text); err != nil {
			return t, api.NewProblem(api.Malformed, err.Error())
		}
	}
	if text := query.Get(api.QueryOnly); text != "" {
		scope, err := ipvs.ParseScope(text)
		if err != nil {
			return t, api.NewProblem(api.Malformed, api.QueryOnly+": "+err.Error())
		}
		t.Only = ipvs.ScopeText(scope.String())
	}
	return t, nil
}
