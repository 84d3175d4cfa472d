package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

// A recordKeeper is an Agent that has a record of service.
type recordKeeper interface {
	ServiceRecord(ctx context.Context) spans.Record
}

// recordOf returns the record of an agent. If it has none, as many events as limit allows stand in.
func recordOf(ctx context.Context, agent Agent, limit int) (spans.Record, error) {
	status, err := agent.Status(ctx)
	if err != nil {
		return spans.Record{}, err
	}
	if keeper, ok := agent.(recordKeeper); ok {
		return withStatus(keeper.ServiceRecord(ctx), status), nil
	}
	events, err := agent.Events(ctx, EventQuery{Limit: cmp.Or(limit, max(len(status.Nodes), 1)*MaxEvents)})
	if err != nil {
		return spans.Record{}, err
	}
	return withStatus(recordOfEvents(events, status, time.Now().UTC().Truncate(time.Millisecond)), status), nil
}

func recordOfEvents(events Events, status Status, now time.Time) spans.Record {
	record := spans.Record{Now: now}
	add := func(name, silent string) {
		if slices.ContainsFunc(record.Members, func(m spans.Member) bool { return m.Name == name }) {
			return
		}
		var n NodeStatus
		if i := slices.IndexFunc(status.Nodes, func(n NodeStatus) bool { return n.Name == name }); i >= 0 {
			n = status.Nodes[i]
		}
		record.Members = append(record.Members, spans.Member{Name: name, Witness: n.Role == RoleWitness, Silent: silent})
		if heard := now.Add(-time.Duration(n.AbsentSeconds) * time.Second); silent != "" {
			record.Spans = append(record.Spans, spans.Span{Kind: spans.Silence, Other: name, Heard: heard, Start: heard, End: now, Ending: spans.Closed})
		}
	}
	for _, n := range events.Silent {
		add(n.Node, cmp.Or(n.Reason, "no answer"))
	}
	for _, n := range status.Nodes {
		add(n.Name, "")
	}
	for _, e := range events.Events {
		// An agent that names itself lists all members, so any other author has left the cluster.
		if status.AnsweredBy == "" {
			add(e.Node, "")
		}
		record.Events = append(record.Events, spans.Event{
			Number: EventNumber(e.ID), Time: e.Time, Since: e.Since, Took: time.Duration(e.TotalMS) * time.Millisecond, Term: e.Term,
			Node: e.Node, Kind: e.Kind, Cause: e.Cause, Former: e.Former, From: e.From, To: e.To, Groups: e.Groups, OneOwner: e.OneOwner,
		})
	}
	return record
}

// withStatus returns record with the present groups and their owners.
func withStatus(record spans.Record, status Status) spans.Record {
	// An agent that has restarted has an old table or none until it hears a leader, so a group may only seem to be deleted.
	if status.Leader != "" {
		record.Groups = nil
	}
	record.Groups, record.Owners = slices.Clone(record.Groups), nil
	for _, g := range append([]GroupSummary{{Name: DefaultGroup, OneOwner: true, Owner: status.Serving}}, status.Groups...) {
		if !g.OneOwner {
			continue
		}
		record.Groups = append(record.Groups, g.Name)
		if o := g.Owner; o != nil {
			start := record.Now.Add(-time.Duration(o.Seconds) * time.Second)
			record.Owners = append(record.Owners, spans.Span{Node: o.Node, Group: g.Name, Start: start, Causes: []string{o.Cause}})
		}
	}
	return record
}

func silentOf(record spans.Record) []SilentNode {
	list := []SilentNode{}
	for _, m := range record.Members {
		if m.Silent != "" {
			list = append(list, SilentNode{Node: m.Name, Reason: m.Silent})
		}
	}
	return list
}
