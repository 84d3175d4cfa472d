package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
)

// eventsTimeout is how long the members may take to return their events.
const eventsTimeout = time.Second

// A journal answers API requests for the events of all members.
type journal struct {
	replica *replica
	events  *events // of this node
}

// An eventsRequest asks a peer for its newest events.
type eventsRequest struct {
	After int64 `json:"after,omitempty"` // only events with a higher number
	Limit int   `json:"limit"`
}

// answerEvents handles the request methodEvents.
func (j *journal) answerEvents(body []byte) ([]byte, error) {
	var request eventsRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, fmt.Errorf("request %s: %w", methodEvents, err)
	}
	return json.Marshal(j.events.last(request.After, min(max(request.Limit, 0), maxEvents)))
}

// Events implements api.Agent. The events of all members are ordered by time. Since has no limit, so that
// a reader misses none.
func (j *journal) Events(ctx context.Context, query api.EventQuery) (api.Events, error) {
	members, err := j.eventSources(query.Node)
	if err != nil {
		return api.Events{}, err
	}
	if len(query.Since) > 0 {
		query.Limit = len(members) * maxEvents
	}
	ctx, cancel := context.WithTimeout(ctx, eventsTimeout)
	defer cancel()
	var (
		wg     sync.WaitGroup
		mu     sync.Mutex
		answer api.Events
	)
	for _, m := range members {
		wg.Go(func() {
			list, err := j.memberEvents(ctx, m, eventsRequest{After: query.Since.Of(m.Name), Limit: query.Limit})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				answer.Silent = append(answer.Silent, api.SilentNode{Node: m.Name, Reason: err.Error()})
			}
			answer.Events = append(answer.Events, list...)
		})
	}
	wg.Wait()
	slices.SortFunc(answer.Silent, func(x, y api.SilentNode) int { return cmp.Compare(x.Node, y.Node) })
	slices.SortStableFunc(answer.Events, func(x, y api.Event) int {
		return cmp.Or(x.Time.Compare(y.Time), cmp.Compare(x.Node, y.Node))
	})
	answer.Events = answer.Events[max(0, len(answer.Events)-query.Limit):]
	return answer, nil
}

// eventSources returns the members to ask for events: the member with that name or id, or all members if node is "".
func (j *journal) eventSources(node string) ([]cluster.Member, error) {
	members := slices.DeleteFunc(j.replica.node.State().Members, func(m cluster.Member) bool {
		return m.Waiting != "" && !m.Local || node != "" && m.Name != node && m.ID != node
	})
	local := slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Local })
	if !local && (node == "" || node == j.replica.name || node == j.replica.node.ID()) { // not a member yet
		members = append(members, cluster.Member{Name: j.replica.name, ID: j.replica.node.ID(), Local: true})
	}
	if len(members) == 0 {
		return nil, problem(cluster.NotFound(node))
	}
	return members, nil
}

func (j *journal) memberEvents(ctx context.Context, m cluster.Member, ask eventsRequest) ([]api.Event, error) {
	if m.Local {
		return j.events.last(ask.After, ask.Limit), nil
	}
	request, err := json.Marshal(ask)
	if err != nil {
		return nil, err
	}
	body, err := j.replica.node.Call(ctx, m.ID, methodEvents, request)
	if err != nil {
		return nil, err
	}
	var list []api.Event
	if err := json.Unmarshal(body, &list); err != nil {
		return nil, fmt.Errorf("events of %s: %w", m.Name, err)
	}
	return list, nil
}
