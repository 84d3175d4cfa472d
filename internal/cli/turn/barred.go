package turn

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
)

// checkBarred returns an error if a group's owner would lack another director's primary check after this node's restart.
func (t *Turn) checkBarred(ctx context.Context, status api.Status, own api.NodeStatus) error {
	nodes, all := []api.NodeStatus{own}, tracked.Cluster{{Name: t.Node, Checks: t.Checks}}
	for _, n := range status.Nodes {
		if n.Name != t.Node && n.Track != nil {
			nodes, all = append(nodes, n), append(all, byNames(n))
		}
	}
	groups := []string{api.DefaultGroup}
	for _, g := range status.Groups {
		groups = append(groups, g.Name)
	}
	ask := sync.OnceFunc(func() { t.askChecks(ctx, nodes, all) })
	for _, group := range groups {
		for i, n := range nodes {
			borrows := all.Follows(group) && !all[i:i+1].Follows(group)
			if !borrows || !mayOwn(n, group, status.Nodes) {
				continue
			}
			ask()
			b := all.Bind(all[i], group)
			if b.Lacks == "" {
				continue
			}
			err := fmt.Errorf("after a restart of %s, %s could not serve group %s: %s tracks %s with primary: true, and %[2]s lacks that check, or has it with other arguments; "+
				"write the check with primary: true in the configuration of %[2]s, and run ipvs-ha reload there", t.Node, n.Name, group, b.By, b.Lacks)
			if serves(n, group) {
				return absentError{err}
			}
			return err // it may turn out to be a replica
		}
	}
	return nil
}

// byNames returns the checks of n as far as the status tells them.
func byNames(n api.NodeStatus) tracked.Director {
	d := tracked.Director{Name: n.Name}
	for _, c := range n.Track {
		d.Checks = append(d.Checks, tracked.Check{Name: c.Kind + " " + c.Name, Primary: c.Primary, Groups: c.Groups})
	}
	return d
}

// askChecks replaces the checks of each other node with those that it declares. This node is the first in both lists.
// A silent node keeps the checks that the status names.
func (t *Turn) askChecks(ctx context.Context, nodes []api.NodeStatus, all tracked.Cluster) {
	for i := 1; i < len(nodes); i++ {
		if d, err := t.Ask(ctx, nodes[i].Address); err == nil {
			all[i] = d
		}
	}
}

func serves(n api.NodeStatus, group string) bool {
	return n.For(group).State == api.StateActive || n.Group(group).State == api.GroupServing
}

// mayOwn reports whether n serves a group, or may be about to, as after a restart of its agent or its checker.
func mayOwn(n api.NodeStatus, group string, nodes []api.NodeStatus) bool {
	if slices.ContainsFunc(nodes, func(o api.NodeStatus) bool { return serves(o, group) }) {
		return serves(n, group)
	}
	n = n.For(group)
	return n.Eligible || n.Primary == api.PrimaryYes || slices.ContainsFunc(n.Track, func(c api.Tracked) bool { return c.State == api.TrackedUnknown })
}
