package apiserver

import (
	"context"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/spans"
)

// recordOf returns the record of an agent.
func recordOf(ctx context.Context, agent api.Agent) (spans.Record, error) {
	status, err := agent.Status(ctx)
	if err != nil {
		return spans.Record{}, err
	}
	return withStatus(agent.ServiceRecord(ctx), status), nil
}

// withStatus returns record with the present groups and their owners.
func withStatus(record spans.Record, status api.Status) spans.Record {
	// An agent that has restarted has an old table or none until it hears a leader, so a group may only seem to be deleted.
	if status.Leader != "" {
		record.Groups = nil
	}
	record.Groups, record.Owners = slices.Clone(record.Groups), nil
	for _, g := range append([]api.GroupSummary{{Name: api.DefaultGroup, OneOwner: true, Owner: status.Serving}}, status.Groups...) {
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

func silentOf(record spans.Record) []api.SilentNode {
	list := []api.SilentNode{}
	for _, m := range record.Members {
		if m.Silent != "" {
			list = append(list, api.SilentNode{Node: m.Name, Reason: m.Silent})
		}
	}
	return list
}
