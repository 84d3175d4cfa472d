package traffic

import (
	"context"
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A Query is the request of peers.Services.
type Query struct {
	api.ServicesQuery
	// Reported has what status says about some services.
	Reported map[ipvs.ServiceKey]string `json:"reported,omitempty"`
}

// Ask asks the active director for the services of t that query selects. Groups have traffic without an active
// director, so any director answers then.
func Ask(ctx context.Context, node peers.Node, t ipvs.Table, query Query) (report api.ServicesReport, err error) {
	if query.Service != "" {
		key, err := findService(t, query.Service)
		if err != nil {
			return report, err
		}
		query.Service = key.String()
	}
	err = peers.AskActive(ctx, node, peers.Services, query, &report)
	if len(t.Groups()) > 0 && api.KindOf(err) == api.NoLeader {
		state := node.State()
		for _, m := range peers.Directors(state) {
			if r := peers.Ask[api.ServicesReport](ctx, node, m, peers.Services, query); r.Err == nil {
				if m.ID != state.Active { // a director may stay active without a quorum
					dropStandbyTotals(t, r.Result.Services)
				}
				return r.Result, nil
			}
		}
	}
	return report, err
}

// dropStandbyTotals removes the totals that only an active director can report: those of the group default, and
// of firewall marks, which may stand for its addresses too.
func dropStandbyTotals(t ipvs.Table, services []api.ServiceState) {
	for _, s := range services {
		if t.GroupOf(s.Service.Addr) != nil {
			continue
		}
		for i := range s.Destinations {
			s.Destinations[i].Totals = api.ServerTotals{}
		}
	}
}

// findService returns the key of the service that text identifies by key or name.
func findService(t ipvs.Table, text string) (ipvs.ServiceKey, error) {
	if key, err := typed.Service(text); err == nil {
		if t.Service(key) == nil {
			return key, api.NewProblem(api.NotFound, typed.NoService(t, key))
		}
		return key, nil
	}
	var found []string
	var key ipvs.ServiceKey
	for s := range t.Services() {
		if s.Name == text {
			key, found = s.Key, append(found, s.Key.String())
		}
	}
	switch len(found) {
	case 0:
		return key, api.NewProblem(api.NotFound, fmt.Sprintf("no virtual service has the key or the name %q", text))
	case 1:
		return key, nil
	}
	return key, api.NewProblem(api.Refused, fmt.Sprintf("%d services are called %q: use one of the keys %s", len(found), text, shorten.SomeOf(found)))
}

// Services serves peers.Services.
func (m *Meter) Services(ctx context.Context, query Query) (api.ServicesReport, error) {
	state := m.replica.State()
	l := load{effective: m.checker.Effective(state), reported: query.Reported}
	l.refuse(m.loop.Status().Errors)
	report := api.ServicesReport{Node: m.name, Revision: state.Revision()}
	if query.Service == "" {
		var err error
		if l.counts, err = m.checker.Count(ctx, state.Table(), l.effective); err != nil {
			return api.ServicesReport{}, err
		}
		l.traffic, report.Time = m.all(ctx, state.Table())
		l.others = askOthers(ctx, m.node, state.Table(), state.Slots(), m.owns(), Question{})
		l.others.qualify(&report)
		l.list(state.Table(), query.ServicesQuery, &report)
		return report, nil
	}
	key, err := findService(state.Table(), query.Service)
	if err != nil {
		return api.ServicesReport{}, err
	}
	l.others = askOthers(ctx, m.node, state.Table(), state.Slots(), m.owns(), Question{Service: &key})
	one, read, err := m.describe(ctx, state.Table().Service(key), l)
	if err != nil {
		return api.ServicesReport{}, err
	}
	report.Time, report.Total, report.Services = read, 1, []api.ServiceState{one}
	l.others.qualify(&report)
	if one.Fault != "" {
		report.Trouble = 1
	}
	return report, nil
}

// describe returns the state of one service with its destinations, and the time at which their traffic
// was read.
func (m *Meter) describe(ctx context.Context, s *ipvs.Service, l load) (api.ServiceState, time.Time, error) {
	health, err := m.checker.Health(ctx, api.HealthQuery{Service: &s.Key})
	if err != nil {
		return api.ServiceState{}, time.Time{}, err
	}
	entries, read := m.sampler.one(ctx, l.effective.Table().KernelKey(s.Key))
	l.counts = map[ipvs.ServiceKey]api.ServerCounts{s.Key: health.Count.States}
	one := l.state(s)
	lastChecks := m.checker.LastChecks(ctx, health.Servers)
	for _, h := range health.Servers {
		e := l.others.with(s.Key, ofDestination(entries[h.Address]), l.others.destinations[h.Address])
		d := api.DestinationState{
			Address: h.Address, Name: h.Name, State: h.State, Reason: h.Cause(), Since: h.Since, Backup: h.Backup, Weight: h.Weight, Serving: h.Serving,
			ServerPhase: h.ServerPhase, Active: e.Active, Inactive: e.Inactive, PersistentClients: stayingClients(l.effective.Merged(), s.Key, e.Templates),
			ConnectionsPerSecond: e.Connections, IncomingBytesPerSecond: e.In, OutgoingBytesPerSecond: e.Out,
			Totals: e.Totals, LastCheck: lastChecks[h.Address],
		}
		if drain, found := l.effective.Drains().Covering(s.Key, h.Address); found {
			drain.Since = drain.Since.Truncate(time.Second) // a stored fraction only names a revision
			d.Reason, d.Since = drain.Reason, drain.Since
		}
		one.Destinations = append(one.Destinations, d)
		one.Open += openConnections(s.Key, d.Active, d.Inactive)
		one.ConnectionsPerSecond += d.ConnectionsPerSecond
		one.IncomingBytesPerSecond += d.IncomingBytesPerSecond
		one.OutgoingBytesPerSecond += d.OutgoingBytesPerSecond
	}
	return one, read, nil
}
