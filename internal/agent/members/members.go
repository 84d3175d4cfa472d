// Package members carries out an operator's requests about the members: it lists, removes, replaces and drains them,
// moves the active role and groups, and has their kernels repaired.
package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/status"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Node is the part of *cluster.Node that a Manager uses.
type Node interface {
	peers.Node
	Transfer(ctx context.Context, nameOrID string) error
	TransferGroup(ctx context.Context, group, nameOrID string) error
	GroupVacant(group string) bool
	Repair(ctx context.Context, nameOrID, from string) error
	RemoveMember(ctx context.Context, nameOrID string) error
	ReplaceMember(ctx context.Context, nameOrID string) error
	CheckRecovery(ctx context.Context, dead string) error
	Recover(ctx context.Context, dead string) error
}

// Reporter is the part of *status.Reporter that a Manager uses.
type Reporter interface {
	Member(ctx context.Context, m cluster.Member) api.NodeStatus
}

// A Manager answers API requests for the members of the cluster.
type Manager struct {
	// Hold is true with cluster.on_quorum_loss: hold. Set it before the first request.
	Hold bool

	node     Node
	replica  *replica.Replica
	reporter Reporter
}

// New returns a Manager.
func New(node Node, r *replica.Replica, reporter Reporter) *Manager {
	return &Manager{node: node, replica: r, reporter: reporter}
}

// Members implements api.Agent.
func (ms *Manager) Members(context.Context) ([]api.Member, error) {
	return status.Members(ms.node.State()), nil
}

// RepairMember implements api.Agent.
func (ms *Manager) RepairMember(ctx context.Context, node, from string) error {
	return reply.Problem(ms.node.Repair(ctx, node, from))
}

// RemoveMember implements api.Agent.
func (ms *Manager) RemoveMember(ctx context.Context, node string) error {
	return reply.Problem(ms.node.RemoveMember(ctx, node))
}

// ReplaceMember implements api.Agent.
func (ms *Manager) ReplaceMember(ctx context.Context, node string) error {
	return reply.Problem(ms.node.ReplaceMember(ctx, node))
}

// Recover implements api.Agent.
func (ms *Manager) Recover(ctx context.Context, dead string, dryRun bool) error {
	if ms.node.State().Pair.Outdated {
		if api.NoteOutdated(ctx); !dryRun && !api.Forced(ctx) {
			return api.NewProblem(api.Refused, "recover: nothing was changed, because the table may be old; start the other director, or add --force to lose the changes that only it has")
		}
	}
	if dryRun {
		return reply.Problem(ms.node.CheckRecovery(ctx, dead))
	}
	return reply.Problem(ms.node.Recover(ctx, dead))
}

// Transfer implements api.Agent.
func (ms *Manager) Transfer(ctx context.Context, node string) error {
	return ms.transferPrimary(ctx, api.DefaultGroup, node, func() error {
		return ms.transfer(ctx, api.DefaultGroup, node, func() error { return ms.node.Transfer(ctx, node) })
	})
}

// TransferGroup implements api.Agent.
func (ms *Manager) TransferGroup(ctx context.Context, group, node string) error {
	return ms.transferPrimary(ctx, group, node, func() error { return ms.transferGroup(ctx, group, node) })
}

func (ms *Manager) transferGroup(ctx context.Context, group, node string) error {
	table := ms.replica.State().Table()
	named := func(g ipvs.Group) bool { return g.Name == group }
	switch {
	case slices.ContainsFunc(table.Anycast(), named):
		return api.NewProblem(api.Refused, fmt.Sprintf("group %s is an anycast group, which has no owner to change; to take a director out of it: ipvs-ha drain NODE", group))
	case !slices.ContainsFunc(table.Owned(), named):
		return api.NewProblem(api.NotFound, fmt.Sprintf("the table has no group %q; these can be transferred: %s", group, strings.Join(ms.movable(), ", ")))
	}
	return ms.transfer(ctx, group, node, func() error { return ms.node.TransferGroup(ctx, group, node) })
}

// movable returns the names of the default group and of the groups with one owner.
func (ms *Manager) movable() []string {
	names := []string{api.DefaultGroup}
	for _, g := range ms.replica.State().Table().Owned() {
		names = append(names, g.Name)
	}
	return names
}

// transfer calls move. If the director is ineligible for the group only because its kernel does not know the
// connections yet, transfer waits for it.
func (ms *Manager) transfer(ctx context.Context, group, node string, move func() error) error {
	for {
		syncing := ms.isSyncing(ctx, group, node) // checked first: the sync may end during the transfer
		err := move()
		if p := ms.aloneProblem(err, "a transfer"); p != nil {
			return p
		}
		if !syncing || !errors.Is(err, cluster.ErrRefused) {
			return reply.Problem(err)
		}
		if !notify.Sleep(ctx, drainPoll) {
			return reply.Problem(err)
		}
	}
}

// aloneProblem explains err, if a request has found no leader because half of a pair serves alone. Otherwise it
// returns nil.
func (ms *Manager) aloneProblem(err error, request string) error {
	lone := reply.Alone(ms.node.State())
	if err == nil || lone == nil || api.KindOf(reply.Problem(err)) != api.NoLeader {
		return nil
	}
	return api.NewProblem(api.NoLeader, fmt.Sprintf("%s needs both directors, but %s; %s", request, lone, lone.Remedy))
}

// isSyncing reports whether a director is ineligible only because its kernel does not know the connections yet.
// node is its name or id, or "" for any director.
func (ms *Manager) isSyncing(ctx context.Context, group, node string) bool {
	ctx, cancel := context.WithTimeout(ctx, status.Timeout)
	defer cancel()
	return slices.ContainsFunc(ms.node.State().Members, func(m cluster.Member) bool {
		return (node == "" && m.Voter || node == m.Name || node == m.ID) && reply.HasFault(ms.reporter.Member(ctx, m).For(group).Faults, fault.NotSynced)
	})
}

// Reconcile implements api.Agent. It returns when every reachable director has compared its
// whole kernel with the table and repaired the differences.
func (ms *Manager) Reconcile(ctx context.Context) error {
	var (
		mu   sync.Mutex
		errs []error
		wg   sync.WaitGroup
	)
	asked := 0
	for _, m := range ms.node.State().Members {
		if m.Witness || m.Waiting != "" || !m.Reachable {
			continue
		}
		asked++
		wg.Go(func() {
			if _, err := ms.node.Call(ctx, m.ID, peers.Reconcile, nil); err != nil {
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
