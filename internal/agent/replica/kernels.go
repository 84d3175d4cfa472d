package replica

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// appliedRequest asks a peer whether its kernel holds a revision of the table.
type appliedRequest struct {
	Index    uint64            `json:"index"` // the peer's state must reach this log index first
	Revision uint64            `json:"revision"`
	Services []ipvs.ServiceKey `json:"services,omitempty"` // ask for these services only; none: for the whole table
}

// awaitKernels waits until the kernels selected by wait hold the revision. It returns the
// nodes whose kernels do not, with the reason.
func (r *Replica) awaitKernels(ctx context.Context, wait api.Wait, request appliedRequest) []api.PendingNode {
	if wait == api.WaitNone {
		return nil
	}
	ctx, cancel := reply.InTime(ctx)
	defer cancel()
	body, err := json.Marshal(request)
	if err != nil {
		return []api.PendingNode{{Node: r.name, Reason: err.Error()}}
	}
	var (
		mu      sync.Mutex
		pending []api.PendingNode
		wg      sync.WaitGroup
	)
	asked := 0
	for _, m := range r.node.State().Members {
		if m.Witness || m.Waiting != "" || !m.Reachable || m.Unwritable || wait == api.WaitLeader && !m.Leader {
			continue
		}
		asked++
		wg.Go(func() {
			if reason := r.awaitKernel(ctx, m, body); reason != "" {
				mu.Lock()
				defer mu.Unlock()
				pending = append(pending, api.PendingNode{Node: m.Name, Reason: reason})
			}
		})
	}
	wg.Wait()
	if asked == 0 {
		return []api.PendingNode{{Node: r.name, Reason: "no director is reachable to confirm the write"}}
	}
	slices.SortFunc(pending, func(a, b api.PendingNode) int { return strings.Compare(a.Node, b.Node) })
	return pending
}

func (r *Replica) awaitKernel(ctx context.Context, m cluster.Member, body []byte) (reason string) {
	answer, err := r.node.Call(ctx, m.ID, peers.Applied, body)
	switch {
	case err == nil:
	case !m.Local && r.node.State().Pair.ChangesAlone: // it has just stopped, and catches up when it returns
	case ctx.Err() != nil:
		return "timed out before the change was in the kernel"
	default:
		return err.Error()
	}
	return string(answer)
}

// Applied waits until this host's kernel has applied the requested write. If the kernel
// refuses an object, Applied returns the reason as its result, not as an error. loop is nil on a witness.
func (r *Replica) Applied(ctx context.Context, body []byte, loop *reconcile.Loop) ([]byte, error) {
	var request appliedRequest
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, fmt.Errorf("request %s: %w", peers.Applied, err)
	}
	if err := r.awaitIndex(ctx, request.Index); err != nil {
		return nil, err
	}
	if loop == nil {
		return nil, nil
	}
	if err := loop.WaitApplied(ctx, request.Revision, request.Services...); err != nil {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return []byte(err.Error()), nil
	}
	return nil, nil
}
