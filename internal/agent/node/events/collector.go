package events

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

// eventsTimeout is how long the members may take to return their events.
const eventsTimeout = time.Second

// A Collector answers API requests for the events of all members.
type Collector struct {
	node   peers.Node
	events *Log // of this node
	copies copies
}

// NewCollector returns the Collector of the node that has the events e.
func NewCollector(node peers.Node, e *Log) *Collector { return &Collector{node: node, events: e} }

// A Request asks a peer for its newest events.
type Request struct {
	After int64 `json:"after,omitempty"` // only events with a higher number
	Limit int   `json:"limit"`
}

// Own handles the request peers.Events.
func (c *Collector) Own(_ context.Context, request Request) ([]api.Event, error) {
	return c.events.last(request.After, min(max(request.Limit, 0), maxEvents)), nil
}

// Events implements api.Agent. The events of all members are ordered by time. Since has no limit, so that
// a reader misses none.
func (c *Collector) Events(ctx context.Context, query api.EventQuery) (api.Events, error) {
	members := c.eventSources(query.Node)
	former := slices.DeleteFunc(c.copies.names(), func(name string) bool {
		return query.Node != "" && query.Node != name || slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Name == name })
	})
	if len(members)+len(former) == 0 {
		return api.Events{}, reply.Problem(cluster.NotFound(query.Node))
	}
	if len(query.Since) > 0 {
		query.Limit = (len(members) + len(former)) * maxEvents
	}
	ctx, cancel := context.WithTimeout(ctx, eventsTimeout)
	defer cancel()
	var (
		wg     sync.WaitGroup
		mu     sync.Mutex
		answer api.Events
	)
	for _, name := range former {
		answer.Events = append(answer.Events, c.copies.last(name, query.Since.Of(name), query.Limit)...)
	}
	for _, m := range members {
		wg.Go(func() {
			list, err := c.memberEvents(ctx, m, Request{After: query.Since.Of(m.Name), Limit: query.Limit})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				answer.Silent = append(answer.Silent, api.SilentNode{Node: m.Name, Reason: err.Error()})
			}
			if len(list) < query.Limit {
				// The copy may also have the events of an earlier host with that name.
				list = append(c.copies.last(m.Name, query.Since.Of(m.Name), query.Limit), list...)
			}
			answer.Events = append(answer.Events, list...)
		})
	}
	wg.Wait()
	slices.SortFunc(answer.Silent, func(x, y api.SilentNode) int { return cmp.Compare(x.Node, y.Node) })
	slices.SortStableFunc(answer.Events, byTime)
	answer.Events = slices.CompactFunc(answer.Events, func(x, y api.Event) bool { return x.ID == y.ID })
	answer.Events = answer.Events[max(0, len(answer.Events)-query.Limit):]
	return answer, nil
}

func byTime(x, y api.Event) int {
	return cmp.Or(x.Time.Compare(y.Time), cmp.Compare(x.Node, y.Node), cmp.Compare(x.ID, y.ID))
}

// eventSources returns the members to ask for events: the member with that name or id, or all members if node is "".
func (c *Collector) eventSources(node string) []cluster.Member {
	members := slices.DeleteFunc(c.node.State().Members, func(m cluster.Member) bool {
		return m.Waiting != "" && !m.Local || node != "" && m.Name != node && m.ID != node
	})
	local := slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Local })
	if !local && (node == "" || node == c.events.node || node == c.node.ID()) { // not a member yet
		members = append(members, cluster.Member{Name: c.events.node, ID: c.node.ID(), Local: true})
	}
	return members
}

func (c *Collector) memberEvents(ctx context.Context, m cluster.Member, ask Request) ([]api.Event, error) {
	if m.Local {
		return c.events.last(ask.After, ask.Limit), nil
	}
	if reply.NoContact(c.node.State(), m) {
		return nil, reply.ErrNoContact
	}
	list, err := peers.Call[[]api.Event](ctx, c.node, m.ID, peers.Events, ask)
	for i, e := range list {
		list[i].Cause = withoutArguments(e)
	}
	return list, err
}

// Record implements api.Agent.
func (c *Collector) Record(e api.Event) { c.events.Add(e) }
