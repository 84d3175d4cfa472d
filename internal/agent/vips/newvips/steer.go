package newvips

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/model/origin"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

const (
	// moveTimeout is how long a transfer that hangs can delay a new VIP.
	moveTimeout = 3 * time.Second
	// movePause follows each attempt. It doubles with each move, because a fault may send the group back every time.
	movePause, maxDoublings = time.Second, 12
)

// A course is what steer remembers of a group that waits. Only Run uses it.
type course struct {
	ownedBefore bool
	moves       int
	next        time.Time
}

// sole returns the groups whose VIPs are all held on one director and on no other, each with that director.
func (h holders) sole(state fsm.State) map[slot.ID]string {
	nodes, mixed := map[slot.ID]string{}, map[slot.ID]bool{}
	for a := range addressesOf(state.Table().OwnedVIPs()) {
		id := state.Slots().Home(a)
		mixed[id] = mixed[id] || h[a] == nil
		for node := range h[a] {
			mixed[id] = mixed[id] || nodes[id] != "" && nodes[id] != node
			nodes[id] = node
		}
	}
	maps.DeleteFunc(nodes, func(id slot.ID, _ string) bool { return mixed[id] })
	return nodes
}

// owners returns the id of each group's owner.
func (g *Gate) owners() map[slot.ID]string {
	view := g.c.Node.State()
	owners := map[slot.ID]string{slot.Default: view.Active}
	for _, group := range view.Groups {
		owners[group.Slot] = group.Owner
	}
	return owners
}

// steer transfers each group that waits to its sole holder, where the programs behind the VIPs are in their active role,
// and the kernel has their connections. The transfer refuses a director that is less fit. The owner asks for it, and starts
// no VIP meanwhile, so the group cannot begin to serve.
func (g *Gate) steer(ctx context.Context, state fsm.State, findings []finding, before, after holders) {
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	owners, last, waiting := g.owners(), before.with(after), after.sole(state)
	var courses [slot.Count]course
	var wg sync.WaitGroup
	for id, node := range last.sole(state) {
		courses[id] = g.courses[id]
		c, owns := &courses[id], g.owned().Has(id)
		// A new owner waits a round: the VIPs may have served on the former one, or a transfer may still be ending.
		settled := owns && c.ownedBefore
		c.ownedBefore = owns
		holder := slices.IndexFunc(findings, func(f finding) bool { return f.node == node && !f.silent })
		if holder < 0 || findings[holder].id == owners[id] {
			continue
		}
		if lastChance := waiting[id] == ""; settled && (lastChance || time.Now().After(c.next)) {
			wg.Go(func() { g.move(ctx, c, state.Slots().Name(id), node) })
		}
	}
	wg.Wait()
	g.courses = courses
}

func (g *Gate) move(ctx context.Context, c *course, group, node string) {
	var err error
	ctx = origin.With(ctx, origin.Origin{By: "the agent", Reason: "another program had the new VIPs on " + node})
	if group == slot.DefaultName {
		err = g.c.Node.Transfer(ctx, node)
	} else {
		err = g.c.Node.TransferGroup(ctx, group, node)
	}
	if !errors.Is(err, cluster.ErrRefused) {
		c.moves++
	}
	c.next = time.Now().Add(movePause << min(c.moves, maxDoublings))
	g.c.Logger.Debug("asked to transfer a group that waits", "group", group, "to", node, "error", err)
}

// Handicaps holds up the failbacks that would undo steer.
func (g *Gate) Handicaps() []cluster.Handicap {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.holders) == 0 {
		return nil
	}
	waiting := slot.Of(slices.Collect(maps.Keys(g.holders.sole(g.state)))...)
	return []cluster.Handicap{{Why: "the VIPs wait for another program", Remedy: "follow the remedy for the VIP that waits", Pins: true, Spares: ^waiting}}
}
