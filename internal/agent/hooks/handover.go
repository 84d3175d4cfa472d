package hooks

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/role"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// askPause is the time between two questions whether a standby command has ended.
	askPause = 50 * time.Millisecond
	// A host counts as lost after this silence: lostAfter if it has given no sign of life since the move, else busyFor.
	lostAfter, busyFor = 200 * time.Millisecond, 3 * time.Second
)

// others is what the wait for the former owner knows of the other directors.
type others struct {
	node peers.Node
	// left has the ids of those that have run their standby commands and stopped, and have not asked as an owner since.
	left sync.Map
}

// A wait holds back the active command of one tenure.
type wait struct {
	event string
	context.Context
	end func()
}

// waitAfter returns how long the active command waits at most after the event that has made this director the owner.
func (r *roleRunner) waitAfter(rise api.Event) time.Duration {
	// A drained owner that also has a fault may have named only that as its reason.
	drained := func(m cluster.Member) bool { return m.Name == rise.Former && m.Drained }
	handedOver := rise.Former != "" && rise.Since.IsZero()
	if rise.Planned || handedOver && slices.ContainsFunc(r.others.node.State().Members, drained) {
		return r.cfg.PlannedWait(r.group)
	}
	return r.cfg.Hooks.WaitForStandby
}

// held returns a channel that is closed when c may run, or nil if it need not wait.
func (r *roleRunner) held(ctx context.Context, c call, due bool) <-chan struct{} {
	var limit time.Duration
	if due && c.hook == onActive && starts(r.hooks()) {
		limit = r.waitAfter(c.event)
	}

	needed := limit > 0
	if r.wait != nil && (!needed || r.wait.event != c.event.ID) {
		r.wait.end()
		r.wait = nil
	}
	if needed && r.wait == nil {
		limited, end := context.WithTimeout(ctx, limit)
		r.wait = &wait{c.event.ID, limited, end}
		go func(on host) { defer end(); on.awaitOthers(limited, r.group, c.event) }(r.host)
	}
	if !needed || r.wait.Err() != nil {
		return nil
	}
	return r.wait.Done()
}

// awaitOthers asks all directors, because the group may have moved twice while the first of them runs its command.
func (h host) awaitOthers(ctx context.Context, group string, rise api.Event) {
	var all sync.WaitGroup
	defer all.Wait()
	state := h.others.node.State()
	for _, m := range peers.Directors(state) {
		// A director that has just started may not know who served before it. A stopping peer waits for its standby before it lends its vote.
		lent := state.Pair.ChangesAlone && m.ID == state.Pair.Peer
		recent := m.Reachable || !lent && time.Since(m.AbsentSince) < h.cfg.PlannedWait(group)
		suspect := m.Name == rise.Former || rise.Former == "" && recent
		if m.Local || !m.Reachable && !suspect {
			continue
		}
		all.Go(func() {
			if h.others.await(ctx, m, group, rise, suspect); errors.Is(ctx.Err(), context.DeadlineExceeded) {
				h.log.Warn("the wait for the former owner has ended, so active runs although standby may not have ended", "on", m.Name)
			}
		})
	}
}

// await returns when nothing is left to wait for on the director m. suspect says that it may have been the owner.
func (o *others) await(ctx context.Context, m cluster.Member, group string, rise api.Event, suspect bool) {
	patience := lostAfter
	if handedOver := m.Name == rise.Former && rise.Since.IsZero(); handedOver {
		patience = busyFor
	}
	// One question without an answer proves nothing, because this process may have stalled.
	for heard, unanswered := time.Now(), 0; unanswered < 2 || time.Since(heard) < patience; {
		deadline := time.Now().Add(max(patience-time.Since(heard), askPause))
		asking, cancel := context.WithDeadline(ctx, deadline)
		undone, err := peers.Call[bool](asking, o.node, m.ID, peers.Undone, group)
		cancel()
		_, left := o.left.Load(m.ID)
		if undone || err != nil && (left || !suspect) {
			return
		}
		// The host of a killed agent refuses, while its checker runs the command.
		if unanswered++; err == nil || errors.Is(err, syscall.ECONNREFUSED) {
			suspect, patience, heard, unanswered = true, busyFor, time.Now(), 0
		} else if stalled := time.Since(deadline) > askPause; stalled { // the silence may be this process's own
			heard, unanswered = time.Now(), 0
		}
		if ctx.Err() != nil || time.Since(heard) < patience && !notify.Sleep(ctx, askPause) {
			return
		}
	}
}

// Undone answers peers.Undone from the new owner of a group.
func (h *Hooks) Undone(from, group string) bool {
	h.others.left.Delete(from)
	return h.undone(group)
}

// Left answers peers.Left.
func (h *Hooks) Left(from string) { h.others.left.Store(from, true) }

func (h *Hooks) undone(group string) bool {
	return len(h.settings.Get().Hooks.For(group).Standby) == 0 || h.stateOf(group).undone
}

// Leave keeps a stopping agent in the cluster until its standby commands have ended, and then tells the next owners.
// They could not tell it from a killed agent otherwise. handOver gives the groups away, if anybody can take them.
func (h *Hooks) Leave(ctx context.Context, handOver func()) {
	cfg := h.settings.Get()
	limit := cfg.LongestWait()
	if limit == 0 || ctx.Err() != nil {
		return
	}
	handOver()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	began := time.Now()
	for _, r := range h.runners() {
		if cfg.PlannedWait(r.group) == 0 || cfg.Hooks.SkipStandby { // nobody waits, or no standby will run
			continue
		}
		for !h.undone(r.group) && !h.leases(r.group) && notify.Sleep(ctx, askPause) {
			if h.stateOf(r.group).stuck && time.Since(began) > checkerPatience {
				return
			}
		}
	}
	if ctx.Err() == nil && role.Owned(h.current, boottime.Now()) == 0 {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		peers.AskAll[struct{}](ctx, h.others.node, peers.Directors(h.others.node.State()), peers.Left, nil)
	}
}
