// Package turn lets the nodes of a cluster take turns at being interrupted, as in a rolling restart.
package turn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	turnPause  = time.Second     // between two attempts to take a turn; a random time of the same length is added
	returnTime = 2 * time.Minute // how long a restarted agent may take before it can be undrained
)

// Cluster is the part of apiclient.Client that a Turn uses.
type Cluster interface {
	Status(context.Context) (api.Status, error)
	Configure(ctx context.Context, node string, s api.MemberSettings) (api.MemberConfigured, error)
}

// Turn is the right to interrupt one node while no other node is interrupted. A director has its turn
// while it is the only one that is drained. Each director drains itself before it looks at the others,
// so if two directors try at the same time, at least one sees the other and gives up.
type Turn struct {
	Client  Cluster
	Node    string        // this node
	Address string        // its cluster address and port; may be empty
	By      string        // who drains it
	Timeout time.Duration // of one attempt to take the turn
	// MaxAbsence ends the wait when another node has been gone for that long. 0: never.
	MaxAbsence time.Duration
	// IsLocal reports whether this host has an address; nil: unknown.
	IsLocal func(netip.Addr) bool
	// Hold is apiclient.HoldTurn for this node's agent.
	Hold func(ctx context.Context, held func()) error
	// Checks are those that this node's agent declares after a restart. Ask returns those of the director at an address.
	Checks []tracked.Check
	Ask    func(ctx context.Context, address string) (tracked.Director, error)
	// CheckRestart returns an error if the agent that has sent the status would not return after a restart; nil: go ahead anyway.
	CheckRestart func(context.Context, api.Status) error

	hold   *hold                // not nil: this process has drained the node
	missed map[string]time.Time // since when other nodes are gone
}

// Await takes the turn, or returns an error with the obstacle if that takes longer than wait.
func (t *Turn) Await(parent context.Context, wait time.Duration, progress io.Writer) error {
	ctx, cancel := context.WithTimeout(parent, wait)
	defer cancel()
	said := ""
	for {
		obstacle := t.take(ctx, progress)
		if obstacle == nil {
			return nil
		}
		if err := t.End(parent); err != nil {
			return err
		}
		if errors.As(obstacle, new(absentError)) || api.KindOf(obstacle) == api.Forbidden {
			return fmt.Errorf("%s cannot be interrupted: %w", t.Node, obstacle)
		}
		if ctx.Err() == nil && obstacle.Error() != said {
			said = obstacle.Error()
			fmt.Fprintf(progress, "waiting until %s can be interrupted: %s\n", t.Node, said)
		}
		if !notify.Sleep(ctx, turnPause+rand.N(turnPause)) {
			return fmt.Errorf("%s could not be interrupted within %v: %w", t.Node, wait, obstacle)
		}
	}
}

// take tries to take the turn. The error says why this node does not have it; it may be drained then.
func (t *Turn) take(parent context.Context, progress io.Writer) error {
	ctx, cancel := context.WithTimeout(parent, t.Timeout)
	defer cancel()
	status, err := t.Client.Status(ctx)
	if err != nil {
		return err
	}
	if len(status.Nodes) == 1 && !status.Nodes[0].Voter && status.Serving == nil {
		return nil // this node is in no cluster, so it interrupts nothing
	}
	if err := cmp.Or(t.checkName(status), t.checkReleases(status), t.checkAbsent(status)); err != nil {
		return err
	}
	if err := cmp.Or(t.checkRestart(ctx, status), t.othersAreHealthy(status)); err != nil {
		return err
	}

	own := slices.IndexFunc(status.Nodes, func(n api.NodeStatus) bool { return n.Name == t.Node })
	if own < 0 {
		return fmt.Errorf("the cluster does not know %s", t.Node)
	}
	// A witness cannot be drained. A single director has nobody to take turns with.
	single := !slices.ContainsFunc(status.Nodes, func(n api.NodeStatus) bool { return n.Name != t.Node && n.Role == api.RoleDirector })
	if status.Nodes[own].Role != api.RoleDirector || single {
		return nil
	}
	if err := t.checkBarred(ctx, status, status.Nodes[own]); err != nil || status.Nodes[own].Drained {
		return err
	}
	// A drained director leaves its groups at once, so not even for a moment may all be drained.
	configured, err := t.drain(ctx, len(status.Groups) > 0)
	if err != nil {
		return err
	}
	if configured.StillActive != "" && status.Nodes[own].Primary != api.PrimaryYes { // no replica may take over from a primary
		return errors.New("no other director can take over: " + configured.StillActive)
	}

	// A drain uses up all its time if it waits for an anycast group that every director has only in reserve.
	ctx, cancel = context.WithTimeout(parent, t.Timeout)
	defer cancel()
	before := status.Nodes[own]
	if status, err = t.statusAfterStarts(ctx, before); err != nil {
		return err
	}
	if configured.Unserved != "" && !mayStayUnserved(before, status) {
		return errors.New("no other director has taken over: " + configured.Unserved)
	}
	if err = t.othersAreHealthy(status); err == nil && configured.Warning != "" {
		fmt.Fprintln(progress, "warning:", configured.Warning)
	}
	return err
}

// drain drains this node. End undoes that, unless the agent says that nothing has changed.
func (t *Turn) drain(ctx context.Context, exclusive bool) (api.MemberConfigured, error) {
	t.hold = startHold(ctx, t.Hold) // before the drain, whose answer may be lost
	configured, err := t.Client.Configure(ctx, t.Node, api.MemberSettings{Drained: new(true), By: t.By, Exclusive: exclusive})

	if slices.Contains([]api.Kind{api.Forbidden, api.Refused, api.NoLeader}, api.KindOf(err)) {
		t.hold.stop()
		t.hold = nil
	}
	return configured, err
}

// mayStayUnserved reports whether the groups that a drain has not moved follow a primary, which own is, or are in reserve
// on another director, as they were on own.
func mayStayUnserved(own api.NodeStatus, status api.Status) (some bool) {
	for _, g := range status.Groups {
		primary, had := own.Primary, own.Group(g.Name).State != api.GroupWithdrawn
		if g.OneOwner {
			primary = own.For(g.Name).Primary
		}
		otherReserve := slices.ContainsFunc(g.Reserve, func(name string) bool { return name != own.Name })
		switch {
		case primary == api.PrimaryYes, own.Group(g.Name).State == api.GroupReserve && len(g.Serving) == 0 && otherReserve:
			some = true
		case slices.Contains(g.Serving, own.Name), had && len(g.Serving) == 0:
			return false
		}
	}
	return some
}

// othersAreHealthy returns an error that names a node that cannot be reached, also by another, or is not eligible or not ready.
// Being a replica is no obstacle, and neither is a lack that this node shares.
func (t *Turn) othersAreHealthy(status api.Status) error {
	if s := status.Serving; s != nil && s.Alone {
		return fmt.Errorf("%s serves alone: %s", s.Node, s.Cause)
	}
	if status.Leader == "" {
		return errors.New("the cluster has no leader")
	}
	if f := faultOf(status.Faults, fault.Apart); f != nil {
		return errors.New(f.Message)
	}

	standard := t.standard(status)
	for _, n := range status.Nodes {
		switch {
		case n.Name == t.Node:
			if why := n.Contested(status.Nodes); why != "" {
				return errors.New(why)
			}
		case n.State == api.StateUnreachable:
			return fmt.Errorf("%s cannot be reached", n.Name)
		case n.Drained:
			return fmt.Errorf("%s is drained", n.Name)
		case n.Role == api.RoleWitness && faultOf(n.Faults, fault.Disk) != nil: // it may be unable to vote
			return fmt.Errorf("on %s, %s", n.Name, faultOf(n.Faults, fault.Disk).Cause())
		case n.Role == api.RoleDirector && !mayStandIn(n, standard, api.DefaultGroup):
			return fmt.Errorf("%s is not eligible: %s", n.Name, strings.Join(n.Obstacles, "; "))
		}
	}
	return cmp.Or(t.othersServe(status), t.othersCanStart(status), t.othersHaveStarted(status))
}

// own returns the report of this node, or the zero value.
func (t *Turn) own(status api.Status) api.NodeStatus {
	if i := slices.IndexFunc(status.Nodes, func(n api.NodeStatus) bool { return n.Name == t.Node }); i >= 0 {
		return status.Nodes[i]
	}
	return api.NodeStatus{}
}

// othersServe returns an error that names a director that should serve an anycast group, but does not, or that is not
// eligible for a group with one owner. A director that has had its turn is eligible a little before it serves again.
func (t *Turn) othersServe(status api.Status) error {
	own := t.standard(status)
	for _, g := range status.Groups {
		if g.ServeOne && len(g.Serving) > 0 || len(g.Serving)+len(g.Reserve)+len(g.Unknown) == 0 { // or there is nothing to lose
			continue
		}
		for _, n := range status.Nodes {
			switch part := n.Group(g.Name); {
			case n.Name == t.Node || n.Role != api.RoleDirector:
			case g.OneOwner:
				// A director that is never eligible, like a primary for the readers' VIP, must not hold up every turn.
				standsIn := func(o api.NodeStatus) bool { return o.Name != t.Node && sharesLacks(o.For(g.Name), own.For(g.Name)) }
				lacksHeir := slices.Contains(g.Serving, t.Node) && len(g.Standby) == 0 && !slices.ContainsFunc(status.Nodes, standsIn)
				if n = n.For(g.Name); !n.Fit() && lacksHeir {
					return fmt.Errorf("%s is not eligible for group %s: %s", n.Name, g.Name, strings.Join(n.Obstacles, "; "))
				}
			case n.Barred() || part.State == api.GroupServing:
			case offersLess(part, own.Group(g.Name)) || !sharesLacks(n, own):
				return fmt.Errorf("%s does not serve group %s: %s", n.Name, g.Name, cmp.Or(part.Reason, "it does not know the group yet"))
			}
		}
	}
	return nil
}

// Finish is End after a command that has succeeded. If the host shuts down, the agent's next run undrains it.
func (t *Turn) Finish(ctx context.Context, shuttingDown func() bool, progress io.Writer) error {
	leftToAgent := func() bool { return t.hold != nil && t.hold.recorded.Load() && shuttingDown() }
	if leftToAgent() {
		t.hold.stop()
	} else if err := t.End(ctx); err == nil || !leftToAgent() { // a shutdown may begin after its command has returned
		return err
	}
	fmt.Fprintf(progress, "%s is shutting down, and stays drained until its agent is back and healthy\n", t.Node)
	return nil
}

// End undrains this node, if this process has drained it. It waits for an agent that has just started,
// and also works after an interrupt.
func (t *Turn) End(parent context.Context) error {
	if t.hold == nil {
		return nil
	}
	defer t.hold.stop()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(parent), returnTime)
	defer cancel()
	for {
		drained := false
		_, err := t.Client.Configure(ctx, t.Node, api.MemberSettings{Drained: &drained, By: t.By})
		if err == nil {
			t.hold = nil
			return nil
		}
		if t.hold.recorded.Load() && (parent.Err() != nil || ctx.Err() != nil) { // a shutdown must not wait for this process
			return fmt.Errorf("%s stays drained until its agent is back and healthy: %w", t.Node, err)
		}
		if !notify.Sleep(ctx, turnPause) && !t.hold.recorded.Load() {
			return fmt.Errorf("%s is still drained; run: ipvs-ha undrain %s: %w", t.Node, t.Node, err)
		}
	}
}
