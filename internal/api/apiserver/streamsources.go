package apiserver

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// eventSource returns the events that query selects, and then all later ones. The id of a message is the position
// just past its event.
func (s *streams) eventSource(query api.EventQuery) func(context.Context) []message {
	return func(ctx context.Context) (list []message) {
		events, err := s.agent.Events(ctx, query)
		if err != nil {
			return nil // the next poll finds what this one missed
		}
		// Sorting by time can reorder the events of one node. A position cannot express that.
		slices.SortStableFunc(events.Events, func(x, y api.Event) int { return cmp.Compare(api.EventNumber(x.ID), api.EventNumber(y.ID)) })
		if len(events.Events) > 0 { // silent nodes may have events that are as new as these
			begin := api.EventNumber(events.Events[0].ID)
			if len(query.Since) > 0 {
				begin = query.Since.Of("")
			}
			for _, n := range events.Silent {
				if _, known := query.Since[n.Node]; !known {
					query.Since[n.Node] = begin
				}
			}
		}
		for _, e := range events.Events {
			query.Since.Add(e)
			m := newMessage("event", e)
			m.id = query.Since.String()
			list = append(list, m)
		}
		return list
	}
}

// statusSource returns the status when it has changed. Its ages and connection counts change all the time and are
// ignored, like small changes of a sync delay.
func (s *streams) statusSource() func(context.Context) []message {
	var last []byte
	return func(ctx context.Context) []message {
		status, err := completeStatus(ctx, s.agent, false) // all callers share the messages
		if err != nil {
			return nil
		}
		m := newMessage("status", status)
		status.Serving = withoutAge(status.Serving)
		status.Groups = slices.Clone(status.Groups)
		for i, g := range status.Groups {
			status.Groups[i].Owner = withoutAge(g.Owner)
		}
		if status.Default != nil {
			status.Default = new(*status.Default)
			status.Default.Owner = status.Serving
		}
		for i := range status.Nodes {
			n := &status.Nodes[i]
			n.Unserved = nil
			n.Measurement = nil
			n.Serving, n.SyncPaths = withoutAge(n.Serving), coarse(n.SyncPaths)
			n.Groups = coarseGroups(n.Groups)
			if c := n.Connections; c != nil {
				n.Connections = &api.ConnectionStatus{Known: c.Known, Problem: c.Problem, Deaf: c.Deaf, Guessed: min(c.Guessed, 1), Unlike: min(c.Unlike, 1)}
			}
		}
		now := newMessage("status", status).data
		if bytes.Equal(now, last) {
			return nil
		}
		last = now
		return []message{m}
	}
}

// coarse returns paths without counters, and with delays in the steps that the web page shows: 0.2 s, rounded up.
func coarse(paths []api.SyncPath) []api.SyncPath {
	const stepMS = 200
	list := make([]api.SyncPath, len(paths))
	for i, p := range paths {
		p.DelayMS, p.Dropped = (p.DelayMS+stepMS-1)/stepMS*stepMS, 0
		list[i] = p
	}
	return list
}

// coarseGroups returns groups without ages, and with packet rates as the web page shows them: one digit, rounded down.
func coarseGroups(groups []api.GroupStatus) []api.GroupStatus {
	list := slices.Clone(groups)
	for i := range list {
		g := &list[i]
		if g.Share != nil {
			share := *g.Share
			share.Serving, g.Share = withoutAge(share.Serving), &share
		}
		if g.Seconds = 0; g.Traffic != nil {
			rate, step := g.Traffic.PacketsPerSecond, uint64(1)
			for rate/step >= 10 {
				step *= 10
			}
			g.Traffic = &api.GroupTraffic{PacketsPerSecond: rate / step * step}
		}
	}
	return list
}

func withoutAge(s *api.Serving) *api.Serving {
	if s == nil {
		return nil
	}
	return &api.Serving{Node: s.Node, Cause: s.Cause, First: s.First, Alone: s.Alone, Changes: s.Changes}
}

// servicesSource returns the services that query selects, or why there are none.
func (s *streams) servicesSource(query api.ServicesQuery) func(context.Context) []message {
	return func(ctx context.Context) []message {
		var m message
		report, err := s.agent.Services(ctx, query)
		if err == nil {
			report.Services = orEmpty(report.Services)
			err = timing.InTurn(ctx, func() error { m = newMessage("services", report); return nil })
		}
		if err != nil {
			m = newMessage("problem", problemOf(err))
		}
		return []message{m}
	}
}
