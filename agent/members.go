package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

// members answers API requests for the members of the cluster.
type members struct {
	replica  *replica
	reporter *reporter
}

// Members implements api.Agent.
func (ms *members) Members(context.Context) ([]api.Member, error) {
	state := ms.replica.node.State()
	members := make([]api.Member, 0, len(state.Members))
	for _, m := range state.Members {
		members = append(members, api.Member{
			ID: m.ID, Name: m.Name, Address: m.Address, Role: roleName(m.Witness),
			Voter: m.Voter, Leader: m.Leader, Reachable: m.Reachable, Waiting: m.Waiting,
		})
	}
	return members, nil
}

// RemoveMember implements api.Agent.
func (ms *members) RemoveMember(ctx context.Context, node string) error {
	return problem(ms.replica.node.RemoveMember(ctx, node))
}

// ReplaceMember implements api.Agent.
func (ms *members) ReplaceMember(ctx context.Context, node string) error {
	return problem(ms.replica.node.ReplaceMember(ctx, node))
}

// Transfer implements api.Agent. If the director is ineligible only because its kernel does not know the
// connections yet, Transfer waits for it.
func (ms *members) Transfer(ctx context.Context, node string) error {
	for {
		syncing := ms.isSyncing(ctx, node) // checked first: the sync may end during the transfer
		err := ms.replica.node.Transfer(ctx, node)
		if !syncing || !errors.Is(err, cluster.ErrRefused) {
			return problem(err)
		}
		select {
		case <-ctx.Done():
			return problem(err)
		case <-time.After(drainPoll):
		}
	}
}

// isSyncing reports whether a director is ineligible only because its kernel does not know the connections yet.
// node is its name or id, or "" for any director.
func (ms *members) isSyncing(ctx context.Context, node string) bool {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	return slices.ContainsFunc(ms.replica.node.State().Members, func(m cluster.Member) bool {
		return (node == "" || node == m.Name || node == m.ID) && m.Voter && has(ms.reporter.memberStatus(ctx, m).Faults, fault.NotSynced)
	})
}

// Reconcile implements api.Agent. It returns when every reachable director has compared its
// whole kernel with the table and repaired the differences.
func (ms *members) Reconcile(ctx context.Context) error {
	var (
		mu   sync.Mutex
		errs []error
		wg   sync.WaitGroup
	)
	asked := 0
	for _, m := range ms.replica.node.State().Members {
		if m.Witness || m.Waiting != "" || !m.Reachable {
			continue
		}
		asked++
		wg.Go(func() {
			if _, err := ms.replica.node.Call(ctx, m.ID, methodReconcile, nil); err != nil {
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, fmt.Errorf("%s: %w", m.Name, err))
			}
		})
	}
	wg.Wait()
	if asked == 0 {
		return api.NewProblem(api.Refused, "no director is reachable from this node; check with: ipvs-ha status")
	}
	if err := errors.Join(errs...); err != nil {
		return api.NewProblem(api.Refused, err.Error())
	}
	return nil
}
