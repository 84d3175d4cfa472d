package census

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// MaxBatch is the number of targets in one request. They fit even if each has the longest port list.
const MaxBatch = 256

var errLate = errors.New("no answer in time")

// Each returns a count for each of impact.Risks.Targets. What is not counted when ctx ends is unknown.
func Each(ctx context.Context, node peers.Node, state fsm.State, targets []ipvs.Target) []impact.Count {
	members := node.State()
	directors := peers.Directors(members)
	spread := slices.ContainsFunc(targets, func(t ipvs.Target) bool { return state.Table().Spread(t.Service) })
	if !spread && len(directors) > 0 && directors[0].ID == members.Active {
		directors = directors[:1]
	}
	answers := make([]peers.Reply[[]Counts], len(directors))
	var wg sync.WaitGroup
	for i, m := range directors {
		wg.Go(func() { answers[i] = ask(ctx, node, m, targets) })
	}
	wg.Wait()
	counts := make([]impact.Count, len(targets))
	for i, t := range targets {
		counts[i] = total(state, members.Active, t, column(answers, i))
	}
	return counts
}

func total(state fsm.State, active string, t ipvs.Target, replies []peers.Reply[Counts]) impact.Count {
	sum, missing := Sum(state, active, []ipvs.ServiceKey{t.Service}, replies)
	open := sum.Open
	// Unlike the connections of IPVS, sockets have no copies on the other directors.
	if impact.OwnPrograms(t) && state.Table().AnycastOf(t.Service.Addr) != nil {
		open = 0
		for _, r := range replies {
			open += r.Result.Spread.Open
		}
	}

	count := impact.Count{Open: open}
	for _, r := range replies {
		count.Established = count.Established || open > 0 && r.Result.Established
		count.Expected = count.Expected || r.Result.Expected
	}
	if missing != nil {
		count.Unknown = missing.String()
	}
	return count
}

// column returns what each director says of the target with that index.
func column(answers []peers.Reply[[]Counts], index int) []peers.Reply[Counts] {
	replies := make([]peers.Reply[Counts], len(answers))
	for i, a := range answers {
		if index < len(a.Result) {
			replies[i] = peers.Reply[Counts]{Node: a.Node, ID: a.ID, Result: a.Result[index]}
		} else {
			replies[i] = peers.Reply[Counts]{Node: a.Node, ID: a.ID, Err: a.Err}
		}
	}
	return replies
}

// ask returns a director's counts for the first targets, and an error if those are not all.
func ask(ctx context.Context, node peers.Node, m cluster.Member, targets []ipvs.Target) peers.Reply[[]Counts] {
	servers := targets
	if i := slices.IndexFunc(targets, impact.OwnPrograms); i >= 0 {
		servers = targets[:i]
	}
	counts, err := askBatches(ctx, node, m, peers.Census, servers)
	if err == nil {
		var own []Counts
		own, err = askBatches(ctx, node, m, peers.Sockets, targets[len(servers):])
		counts = append(counts, own...)
	}
	if err != nil && ctx.Err() != nil {
		err = errLate
	}
	return peers.Reply[[]Counts]{Node: m.Name, ID: m.ID, Result: counts, Err: err}
}

func askBatches(ctx context.Context, node peers.Node, m cluster.Member, method string, targets []ipvs.Target) (counts []Counts, err error) {
	for batch := range slices.Chunk(targets, MaxBatch) {
		r := peers.Ask[[]Counts](ctx, node, m, method, batch)
		if r.Err != nil {
			return counts, r.Err
		}
		if len(r.Result) != len(batch) {
			return counts, fmt.Errorf("%d counts for %d servers", len(r.Result), len(batch))
		}
		counts = append(counts, r.Result...)
	}
	return counts, nil
}
