package replica

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// An address that enters or leaves a group with one owner waits until every director has let go of it. See fsm.Placed.

const (
	placeTimeout = time.Second            // for one attempt to end a wait
	placeRetry   = 200 * time.Millisecond // between attempts
	ownerTimeout = time.Second            // how long a write waits for a group's first owner; there may be none
)

// PlacedRequest asks a director to answer when its state has reached Index, and its fence has the slots of Since.
type PlacedRequest struct {
	Index uint64 `json:"index"`
	Since uint64 `json:"since,omitempty"` // see slot.Map.Since; 0: nothing waits
}

// Placed answers a PlacedRequest. fence is director.Director.AwaitPlaced, or nil on a witness.
func (r *Replica) Placed(ctx context.Context, q PlacedRequest, fence func(context.Context, uint64) error) error {
	if err := r.machine.Wait(ctx, q.Index); err != nil || fence == nil {
		return err
	}
	if d := r.node.Divergence(); d != nil && d.Wrong {
		return errors.New("its table is wrong")
	}
	if q.Since == 0 {
		return nil
	}
	return fence(ctx, q.Since)
}

// A silence is a director that has not confirmed a PlacedRequest, and the reason.
type silence struct {
	cluster.Member
	reason string
}

// askPlaced returns the directors that do not confirm s within limit. It also asks those that seem unreachable, because
// they may just have returned. A node that joins later catches up before it serves.
func (r *Replica) askPlaced(ctx context.Context, s fsm.State, limit time.Duration) (silent []silence) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	directors := peers.Directors(r.node.State())
	for i := range directors {
		directors[i].Reachable = true
	}
	for i, answer := range peers.AskAll[struct{}](ctx, r.node, directors, peers.Placed, PlacedRequest{s.Index(), s.Slots().Since()}) {
		switch err := answer.Err; {
		case err == nil:
		case errors.Is(err, context.DeadlineExceeded):
			silent = append(silent, silence{directors[i], "no answer in time"})
		default:
			silent = append(silent, silence{directors[i], err.Error()})
		}
	}
	return silent
}

// EndWaits ends each wait as soon as all directors have confirmed it. Every node runs it, and the leader acts.
func (r *Replica) EndWaits(ctx context.Context) error {
	for {
		changed := r.changed.Next()
		if state := r.machine.State(); state.Slots().Since() != 0 && r.node.State().IsLeader {
			if !r.endWait(ctx, state) && !notify.Sleep(ctx, placeRetry) {
				return nil
			}
			continue
		}
		r.awaited.Store(nil)
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// endWait makes one attempt, and reports whether it has succeeded.
func (r *Replica) endWait(ctx context.Context, s fsm.State) bool {
	silent := r.askPlaced(ctx, s, placeTimeout)
	earlier := r.awaited.Swap(&silent)
	// A director that was removed without confirming may still have a lease. While there are groups, the cluster
	// removes no member before its leases have ended.
	if earlier != nil && s.Slots().InUse().Groups() == 0 && slices.ContainsFunc(*earlier, r.removed) {
		notify.Sleep(ctx, timing.MaxLease)
	}
	if len(silent) > 0 || ctx.Err() != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	index, _, err := r.commit(ctx, fsm.Command{ID: "placed", Request: fsm.Placed(s.Slots().Since())})
	if err == nil {
		err = r.machine.Wait(ctx, index)
	}
	if err != nil {
		r.log.Debug("cannot end the wait of the addresses that change groups", "error", err)
	}
	return err == nil
}

func (r *Replica) removed(s silence) bool {
	return !slices.ContainsFunc(r.node.State().Members, func(m cluster.Member) bool { return m.ID == s.ID })
}

// Awaited returns the sorted names of the directors for which addresses that change groups have waited in vain. Only the
// leader knows them.
func (r *Replica) Awaited() (directors []string) {
	if silent := r.awaited.Load(); silent != nil {
		for _, s := range *silent {
			directors = append(directors, s.Name)
		}
	}
	slices.Sort(directors)
	return directors
}

// checkDirectors returns why the step between two states would leave addresses unserved for long, or "".
func (r *Replica) checkDirectors(ctx context.Context, before, after fsm.State) string {
	moved := after.Regrouped(before)
	if len(moved) == 0 {
		return ""
	}
	var lines []string
	for _, s := range r.askPlaced(ctx, before, askLimit(ctx)) {
		lines = append(lines, fmt.Sprintf("%s does not answer (%s): bring it back, or run %s", s.Name, s.reason, reply.GoOnWithout(r.node.State(), s.Name)))
	}
	if len(lines) == 0 {
		return ""
	}
	slices.Sort(lines)
	return someOf(moved) + " would enter or leave a group, which every director must confirm:\n" + strings.Join(lines, "\n")
}

// awaitServed waits until the addresses have changed groups, and briefly for the owners of their groups. It returns
// why they still wait, if they do.
func (r *Replica) awaitServed(ctx context.Context, moved []netip.Addr) []api.PendingNode {
	if len(moved) == 0 {
		return nil
	}
	ctx, cancel := reply.InTime(ctx)
	defer cancel()
	waits := func(a netip.Addr) bool { return r.machine.State().Slots().Of(a) == slot.Waiting }
	if !r.until(ctx, func() bool { return !slices.ContainsFunc(moved, waits) }) {
		return []api.PendingNode{{Node: r.name, Reason: "nobody serves " + someOf(moved) + " until every director has confirmed the change of groups; see ipvs-ha status"}}
	}
	var homes slot.Set
	for _, a := range moved {
		homes |= slot.Of(r.machine.State().Slots().Home(a))
	}
	ctx, cancel = context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	r.until(ctx, func() bool {
		return !slices.ContainsFunc(r.node.State().Groups, func(g cluster.GroupState) bool { return homes.Has(g.Slot) && g.Owner == "" })
	})
	return nil
}

// until waits for a condition on the state or the cluster. It returns false if ctx ends first.
func (r *Replica) until(ctx context.Context, met func() bool) bool {
	for {
		changed := r.changed.Next()
		if met() {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-changed:
		}
	}
}

func someOf(addresses []netip.Addr) string {
	return shorten.Sentence(addresses, 1, netip.Addr.String)
}
