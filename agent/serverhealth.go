package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/health"
	"github.com/ipvs-ha/ipvs-ha/health/judge"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// An inspector answers API requests about real servers: their health, and their drains.
type inspector struct {
	*replica
	director *director // nil on a witness
}

// active reports whether this node is the active director.
func (i inspector) active() bool { return i.director != nil && i.director.role.get().active }

// Health implements api.Agent. It asks the active director.
func (i inspector) Health(ctx context.Context, query api.HealthQuery) (h api.HealthReport, err error) {
	if query.Service != nil && i.machine.State().Table().Service(*query.Service) == nil {
		return h, api.NewProblem(api.NotFound, fmt.Sprintf("no virtual service %s", *query.Service))
	}
	err = i.askActive(ctx, methodHealth, query, &h)
	return h, err
}

// askActive sends a request to the active director, and decodes the answer into answer.
func (i inspector) askActive(ctx context.Context, method string, request, answer any) error {
	leader := i.node.State().Leader
	if leader == "" {
		return api.NewProblem(api.NoLeader, "no director is active, and only the active one knows the real servers and the clients")
	}
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	if body, err = i.node.Call(ctx, leader, method, body); err != nil {
		return problem(err)
	}
	return json.Unmarshal(body, answer)
}

// answerHealth answers another node's request for this director's results.
func (c *checker) answerHealth(ctx context.Context, node string, body []byte) ([]byte, error) {
	var query api.HealthQuery
	if err := json.Unmarshal(body, &query); err != nil {
		return nil, fmt.Errorf("request %s: %w", methodHealth, err)
	}
	h := api.HealthReport{Node: node, Servers: []api.ServerHealth{}}
	if err := c.ask(ctx, func(j *judge.Judge) { c.inspect(j, query, &h) }); err != nil {
		return nil, err
	}
	return json.Marshal(h)
}

// inspect adds the results of j to h.
func (c *checker) inspect(j *judge.Judge, query api.HealthQuery, h *api.HealthReport) {
	state := c.replica.machine.State()
	table, effective := state.Table(), state.Effective()
	effective = effective.WithVerdicts(effective.Verdicts().Difference(j.Verdicts())...)
	add := func(s *ipvs.Service) {
		now := effective.Table().Service(s.Key)
		if query.Service == nil && !s.Checked() && now == s { // nothing to report
			return
		}
		h.Count.Services++
		for _, server := range j.Service(s.Key) {
			d, found := s.Destination(server.Address)
			if !found { // j has an older table
				continue
			}
			one := serverHealth(server, d, effective.Drains().Cover(s.Key, d.Addr))
			if d, ok := now.Destination(d.Addr); ok {
				one.Serving = d.Weight
			}
			one.Service = s.Key
			switch one.State {
			case api.ServerUp, api.ServerStarting:
				h.Count.Up++
			case api.ServerDown:
				h.Count.Down++
			default:
				h.Count.Other++
			}
			if query.Service != nil || one.State != api.ServerUp && one.State != api.ServerUnchecked && len(h.Servers) < api.MaxUnhealthy {
				h.Servers = append(h.Servers, one)
			}
		}
	}
	if query.Service == nil {
		for s := range table.Services() {
			add(s)
		}
	} else if s := table.Service(*query.Service); s != nil {
		add(s)
	}
	for _, w := range j.Withheld() {
		h.Warnings = append(h.Warnings, fmt.Sprintf("check %s has failed everywhere since it was changed %s ago (%d of %d: %s); its failures do not count until a server passes it",
			w.Check, time.Since(w.Since).Round(time.Second), w.Failing, w.Targets, w.Reason))
	}
	status := c.prober.Status()
	for _, m := range status.Missing {
		h.Warnings = append(h.Warnings, fmt.Sprintf("no result for %d servers, such as %s: %s", m.Targets, m.Example.Address, m.Reason))
	}
	if status.Stretch > 1 {
		h.Warnings = append(h.Warnings, fmt.Sprintf("this director is overloaded: health checks run %.1f times less often than configured", status.Stretch))
	}
}

// serverHealth returns the state of destination d, which the judge describes as s.
func serverHealth(s judge.Server, d ipvs.Destination, drained bool) api.ServerHealth {
	h := api.ServerHealth{
		Address: d.Addr, Name: d.Name, Since: s.Since, Check: s.Check, Reason: s.Reason,
		Flapping: s.Flapping, Backup: d.Backup, Weight: d.Weight, State: api.ServerUp,
	}
	switch {
	case drained:
		h.State = api.ServerDrained
	case s.Check == "":
		h.State = api.ServerUnchecked
	case s.New && s.Share == 0:
		h.State = api.ServerNew
	case s.Share == 0:
		h.State = api.ServerDown
	case !s.SlowEnd.IsZero():
		h.State = api.ServerStarting
	}
	return h
}

// Probe implements api.Agent. It probes from this node.
func (i inspector) Probe(ctx context.Context, probe api.Probe) (api.ProbeResult, error) {
	if i.director == nil {
		return api.ProbeResult{}, api.NewProblem(api.Refused, "a witness does not check real servers; ask a director")
	}
	check, found := i.machine.State().Table().Checks().Find(probe.Check)
	if probe.Definition != nil {
		check, found = *probe.Definition, true
	}
	if !found {
		return api.ProbeResult{}, api.NewProblem(api.NotFound, fmt.Sprintf("the table defines no check %q", probe.Check))
	}
	trace := i.director.checker.prober.Once(ctx, check, health.TargetOf(check, probe.Service, probe.Address))
	result := api.ProbeResult{
		Node: i.name, Passing: trace.Passing, Share: int(trace.Share), Reason: trace.Reason,
		Missing: trace.Missing, TookMS: milliseconds(trace.Took),
	}
	for _, step := range trace.Steps {
		result.Steps = append(result.Steps, api.ProbeStep{AfterMS: milliseconds(step.After), Text: step.Text})
	}
	return result, nil
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
