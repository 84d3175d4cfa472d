package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Services implements api.Agent. It asks the active director.
func (i inspector) Services(ctx context.Context, query api.ServicesQuery) (report api.ServicesReport, err error) {
	if query.Service != "" {
		key, err := findService(i.machine.State().Table(), query.Service)
		if err != nil {
			return report, err
		}
		query.Service = key.String()
	}
	err = i.askActive(ctx, methodServices, query, &report)
	return report, err
}

// findService returns the key of the service that text identifies by key or name.
func findService(t ipvs.Table, text string) (ipvs.ServiceKey, error) {
	if key, err := ipvs.ParseServiceKey(text); err == nil {
		if t.Service(key) == nil {
			return key, api.NewProblem(api.NotFound, fmt.Sprintf("no virtual service %s", key))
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
	return key, api.NewProblem(api.Refused, fmt.Sprintf("%d services are called %q: use one of the keys %s", len(found), text, andMore(strings.Join(found[:min(len(found), maxNamed)], ", "), max(1, len(found)-maxNamed+1))))
}

// answerServices serves methodServices.
func (i inspector) answerServices(ctx context.Context, body []byte) ([]byte, error) {
	var query api.ServicesQuery
	if err := json.Unmarshal(body, &query); err != nil {
		return nil, fmt.Errorf("request %s: %w", methodServices, err)
	}
	if i.director == nil {
		return nil, errors.New("a witness has no kernel that balances traffic")
	}
	state := i.machine.State()
	scan := i.director.loop.Status()
	l := load{effective: i.director.effective(state)}
	l.refuse(scan.Errors)
	report := api.ServicesReport{Node: i.name, Revision: state.Revision()}
	if query.Service == "" {
		l.traffic, report.Time = i.director.sampler.all(ctx, state.Table().Len()+state.Table().Destinations()+scan.ForeignCount, scan)
		l.list(state.Table(), query, &report)
		return json.Marshal(report)
	}
	key, err := findService(state.Table(), query.Service)
	if err != nil {
		return nil, err
	}
	one, read, err := i.describe(ctx, state.Table().Service(key), l)
	if err != nil {
		return nil, err
	}
	report.Time, report.Total, report.Services = read, 1, []api.ServiceState{one}
	if one.Fault != "" {
		report.Trouble = 1
	}
	return json.Marshal(report)
}

// describe returns the state of one service with its destinations, and the time at which their traffic
// was read.
func (i inspector) describe(ctx context.Context, s *ipvs.Service, l load) (api.ServiceState, time.Time, error) {
	var health api.HealthReport
	checker := i.director.checker
	if err := checker.ask(ctx, func(j *judge.Judge) { checker.inspect(j, api.HealthQuery{Service: &s.Key}, &health) }); err != nil {
		return api.ServiceState{}, time.Time{}, err
	}
	entries, read := i.director.sampler.one(ctx, s.Key)
	one := l.state(s)
	for _, h := range health.Servers {
		e := entries[h.Address]
		d := api.DestinationState{
			Address: h.Address, Name: h.Name, State: h.State, Reason: h.Cause(), Since: h.Since, Backup: h.Backup, Weight: h.Weight, Serving: h.Serving,
			Active: e.ActiveConnections, Inactive: e.InactiveConnections,
			ConnectionsPerSecond: e.Stats.Rates.Connections, IncomingBytesPerSecond: e.Stats.Rates.InBytes, OutgoingBytesPerSecond: e.Stats.Rates.OutBytes,
		}
		if drain, found := l.effective.Drains().Covering(s.Key, h.Address); found {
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
