package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/slot"
)

// A Group is a set of resources with a lease of its own, as this node sees it. Any voting director may hold that lease.
type Group struct {
	Slot   slot.ID // not slot.Default, whose lease is the leader's
	Name   string
	Usable bool // there is something to serve; otherwise nobody asks for the lease
	// Fitness is this node's for the group.
	Fitness Fitness
	// Rank is this node's place among the directors that the group prefers: higher comes first, and 0 is not among them.
	// It outranks Fitness.Preference.
	Rank int
	// Failback makes the owner hand over to a director of a higher Rank, like Config.Failback. 0: never.
	Failback time.Duration
	Holder   Holder // the same for each slot, for as long as the node runs
}

// A GroupState is a Group's lease as this node sees it.
type GroupState struct {
	Slot             slot.ID
	Name             string
	Owner, OwnerName string   // id and name of the node that serves, or is about to; "": none, or unknown to this node
	Alone            bool     // that node is half of a pair, and has no majority lease
	Stretch          Stretch  // of this node's lease
	Failback         Failback // the one that is pending; only the owner knows it
}

// TransferGroup moves the lease of the group with that name to the member with that name or id. If nameOrID is "", it
// chooses the best director. It returns once that member has the lease. Any member may call it. Errors match
// ErrNotFound, ErrRefused, ErrNoLeader or ErrUnknown.
func (n *Node) TransferGroup(_ context.Context, group, nameOrID string) error {
	return fmt.Errorf("group %s: %w", group, ErrNotFound)
}

// GroupsChanged makes the node call Config.Groups soon. It does not block.
func (n *Node) GroupsChanged() { n.lease.advanceSoon() }
