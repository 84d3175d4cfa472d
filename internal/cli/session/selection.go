package session

import (
	"context"
	"errors"
	"fmt"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/model/machine"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Machines returns what the names in a table mean to the caller. If the agent cannot tell, they mean all their bearers.
func Machines(ctx context.Context, client *apiclient.Client, t ipvs.Table) machine.View {
	view := machine.View{Table: t}
	if caller, err := client.Whoami(ctx); err == nil {
		view.Names, view.Caller = caller.LocalNames, caller.Only
	}
	return view
}

// MachinesWithDeleted is Machines with the deleted servers that are within their delay, if the agent lists them.
func MachinesWithDeleted(ctx context.Context, client *apiclient.Client, t ipvs.Table) machine.View {
	view := Machines(ctx, client, t)
	drains, _ := client.Drains(ctx)
	_, view.Deleted = api.SplitDrains(drains)
	return view
}

// A Selection is the part of a table that an argument names: a service, all services with one name, or a machine.
type Selection struct {
	api.HealthQuery
	parameter, text string // for Client.HealthOf
}

// Select finds what text names in t. The name of a service wins over that of a server.
func Select(ctx context.Context, client *apiclient.Client, t ipvs.Table, text string) (Selection, error) {
	if isKey(text) {
		s, err := FindService(ctx, client, t, text)
		if err != nil {
			return Selection{}, err
		}
		return Selection{HealthQuery: api.HealthQuery{Services: []ipvs.ServiceKey{s.Key}}}, nil
	}

	view := MachinesWithDeleted(ctx, client, t)
	if keys := view.ServicesNamed(text); len(keys) > 0 {
		return Selection{api.HealthQuery{Services: keys}, "name", text}, nil
	}

	m, err := api.FindMachine(view, text)
	if errors.Is(err, machine.ErrUnknown) {
		err = fmt.Errorf("no virtual service has the name %q, nor has a real server; see: ipvs-ha server list", text)
	} else if err != nil {
		err = fmt.Errorf("%w\na service is named by its name or by its key, such as tcp://10.9.0.100:80", err)
	}
	if err != nil {
		return Selection{}, err
	}
	return Selection{api.HealthQuery{Services: view.ServicesOf(m), Servers: m.Servers}, "server", text}, nil
}

// Health returns the state of all servers in s.
func (s Selection) Health(ctx context.Context, client *apiclient.Client) (api.HealthReport, error) {
	if len(s.Services) == 1 && len(s.Servers) == 0 {
		return client.Health(ctx, api.HealthQuery{Service: &s.Services[0]})
	}

	report, err := client.HealthOf(ctx, s.parameter, s.text)
	if err == nil && !report.Selected || api.KindOf(err) == api.Malformed {
		return s.InBatches(1, func(one api.HealthQuery) (api.HealthReport, error) { return client.Health(ctx, one) })
	}
	return report, err
}

// HealthOf returns the state of all servers in what text names; see Select.
func HealthOf(ctx context.Context, client *apiclient.Client, text string) (api.HealthReport, error) {
	if isKey(text) { // this needs no table, which a node without a majority cannot read
		key, err := ParseService(text)
		if err != nil {
			return api.HealthReport{}, err
		}
		return client.Health(ctx, api.HealthQuery{Service: &key})
	}

	view, err := client.Table(ctx, false)
	if err != nil {
		return api.HealthReport{}, err
	}
	selected, err := Select(ctx, client, view.Table, text)
	if err != nil {
		return api.HealthReport{}, err
	}
	return selected.Health(ctx, client)
}
