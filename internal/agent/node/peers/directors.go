package peers

import (
	"context"
	"errors"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/cluster"
)

// Directors returns the directors that have joined: the active one first, then this node, then the others.
func Directors(state cluster.State) (list []cluster.Member) {
	var active, local []cluster.Member
	for _, m := range state.Members {
		switch {
		case m.Witness || m.Waiting != "":
		case m.ID == state.Active:
			active = append(active, m)
		case m.Local:
			local = append(local, m)
		default:
			list = append(list, m)
		}
	}
	return append(append(active, local...), list...)
}

// A Reply is a director's answer, or the reason why there is none.
type Reply[Result any] struct {
	Node   string // its name
	ID     string // unique, which a name need not be
	Result Result
	Err    error
}

// Ask sends a request to one director. It does not wait for one that is known to be unreachable.
func Ask[Result any](ctx context.Context, node Node, m cluster.Member, method string, request any) Reply[Result] {
	if !m.Reachable && !m.Local {
		return Reply[Result]{Node: m.Name, ID: m.ID, Err: errors.New("cannot be reached")}
	}
	result, err := Call[Result](ctx, node, m.ID, method, request)
	return Reply[Result]{m.Name, m.ID, result, err}
}

// AskAll sends a request to directors at once, and returns their replies in the same order.
func AskAll[Result any](ctx context.Context, node Node, directors []cluster.Member, method string, request any) []Reply[Result] {
	replies := make([]Reply[Result], len(directors))
	var wg sync.WaitGroup
	for i, m := range directors {
		wg.Go(func() { replies[i] = Ask[Result](ctx, node, m, method, request) })
	}
	wg.Wait()
	return replies
}

// AddConnections returns the number of connections that two directors have together. With connection sync, both
// kernels have entries for the same connections, and one may lag behind.
func AddConnections[N uint32 | uint64](a, b N, synced bool) N {
	if synced {
		return max(a, b)
	}
	return a + b
}
