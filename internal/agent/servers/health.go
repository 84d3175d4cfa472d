package servers

import (
	"context"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/judge"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Health returns this director's results.
func (c *Checker) Health(ctx context.Context, query api.HealthQuery) (api.HealthReport, error) {
	h := api.HealthReport{Node: c.name, Servers: []api.ServerHealth{}}
	if err := c.ask(ctx, func(j *judge.Judge) { c.inspect(j, query, &h) }); err != nil {
		return api.HealthReport{}, err
	}
	return h, nil
}

// inspect adds the results of j to h.
func (c *Checker) inspect(j *judge.Judge, query api.HealthQuery, h *api.HealthReport) {
	state := c.replica.State()
	table, effective := state.Effective().Merged(), state.Effective()
	effective = effective.WithVerdicts(effective.Verdicts().Difference(j.Verdicts())...)
	h.Selected = len(query.Services) > 0
	keys := query.Services
	if query.Service != nil {
		keys = []ipvs.ServiceKey{*query.Service}
	}
	add := func(s *ipvs.Service) {
		now := effective.Table().Service(s.Key)
		if len(keys) == 0 && !s.Checked() && now == s { // nothing to report
			for _, d := range s.Destinations {
				h.Count.States.Add(api.ServerUnchecked, d.Weight)
			}
			return
		}
		h.Count.Services++
		for one := range healthOf(s, j.Service(s.Key), effective) {
			if !query.Has(one.Address) {
				continue
			}
			h.Count.Add(one)
			if len(keys) > 0 || one.State != api.ServerUp && one.State != api.ServerUnchecked && len(h.Servers) < api.MaxUnhealthy {
				h.Servers = append(h.Servers, one)
			}
		}
	}
	if len(keys) == 0 {
		for s := range table.Services() {
			add(s)
		}
	}
	for _, k := range keys {
		if s := table.Service(k); s != nil {
			add(s)
		}
	}
	for _, w := range j.Withheld() {
		if w.Takeover {
			h.Warnings = append(h.Warnings, unpassed(w))
			continue
		}
		h.Warnings = append(h.Warnings, fmt.Sprintf("check %s has failed everywhere since it was changed %s ago (%d of %d: %s); its failures do not count until a server passes it",
			w.Check, time.Since(w.Since).Round(time.Second), w.Failing, w.Targets, w.Reason))
	}
	h.Warnings = append(h.Warnings, c.presumedNote(table, query.Service)...)
	status := c.prober.Status()
	for _, m := range status.Missing {
		h.Warnings = append(h.Warnings, fmt.Sprintf("no result for %d servers, such as %s: %s", m.Targets, m.Example.Address, m.Reason))
	}
	if status.Stretch > 1 {
		h.Warnings = append(h.Warnings, fmt.Sprintf("this director is overloaded: health checks run %.1f times less often than configured", status.Stretch))
	}
}

// Count counts the destinations of each service of t, the table of effective, by their state.
func (c *Checker) Count(ctx context.Context, t ipvs.Table, effective ipvs.Effective) (all map[ipvs.ServiceKey]api.ServerCounts, err error) {
	err = timing.InTurn(ctx, func() (err error) {
		all, err = c.count(ctx, t, effective)
		return err
	})
	return all, err
}

func (c *Checker) count(ctx context.Context, t ipvs.Table, effective ipvs.Effective) (map[ipvs.ServiceKey]api.ServerCounts, error) {
	all := make(map[ipvs.ServiceKey]api.ServerCounts, t.Len())
	for batch := range slices.Chunk(slices.Collect(t.Services()), surveyBatch) {
		results := make([][]judge.Server, len(batch))
		err := c.ask(ctx, func(j *judge.Judge) {
			for i, s := range batch {
				if s.Checked() {
					results[i] = j.Service(s.Key)
				}
			}
		})
		if err != nil {
			return nil, err
		}
		for i, s := range batch {
			var counts api.ServerCounts
			for one := range healthOf(s, results[i], effective) {
				counts.Add(one.State, one.Serving)
			}
			all[s.Key] = counts
		}
	}
	return all, nil
}

// healthOf yields the state of each destination of s. results come from the judge, which may have an older table.
func healthOf(s *ipvs.Service, results []judge.Server, effective ipvs.Effective) iter.Seq[api.ServerHealth] {
	return func(yield func(api.ServerHealth) bool) {
		drains := effective.Drains()
		for d, state := range s.ServerStates(effective.Verdicts().Of(s.Key), drains, effective.Merged().PersistentClients()) {
			var result judge.Server
			if i, found := slices.BinarySearchFunc(results, d.Addr, func(r judge.Server, a netip.AddrPort) int { return r.Address.Compare(a) }); found {
				result = results[i]
			}
			if checks := s.ChecksOf(d).List(); len(checks) == 0 {
				result = judge.Server{}
			} else if result.Check == "" {
				result = judge.Server{Check: checks[0], New: true}
			}
			one := serverHealth(result, d, state.Drained)
			one.Service = s.Key
			one.Phase, one.Serving = state.Phase, state.Weight
			_, one.Deleted = drains.DeletedAt(s.Key, d.Addr)
			drain, _ := drains.Covering(s.Key, d.Addr)
			one.Deadline = drain.End()
			if !yield(one) {
				return
			}
		}
	}
}

// serverHealth returns the state of destination d, which the judge describes as s.
func serverHealth(s judge.Server, d ipvs.Destination, drained bool) api.ServerHealth {
	h := api.ServerHealth{
		Address: d.Addr, Name: d.Name, Since: s.Since, Check: s.Check, Reason: s.Reason,
		Flapping: s.Flapping, Backup: d.Backup, Weight: d.Weight, State: api.ServerUp,
	}
	h.Failing = s.Check != "" && !s.New && (s.Share == 0 || s.Withheld || s.Held)
	switch {
	case drained:
		h.State = api.ServerDrained
	case s.Check == "":
		h.State = api.ServerUnchecked
	case s.New:
		h.State = api.ServerNew
	case h.Failing:
		h.State = api.ServerDown
	case !s.SlowEnd.IsZero():
		h.State = api.ServerStarting
	}
	if h.State != api.ServerUp && s.Share > 0 && !s.Withheld && !s.Held {
		h.Reason = "" // the server passes: an old failure would look like the cause of its state
	}
	return h
}
