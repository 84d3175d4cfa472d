package hooks

import (
	"cmp"
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A state is what a roleRunner tells other goroutines.
type state struct {
	// event is the id of the role change that the other fields are about.
	event string
	// cleared means that this director is the owner, and waits for no other.
	cleared bool
	// held means that the active command waits for another director.
	held bool
	// undone means that it is not the owner, and that nothing of the active command is left.
	undone bool
	// stuck means that the last attempt could not run its commands, and that no other is under way.
	stuck bool
	start track.Start
}

// publish updates the state. running says that the active command is due, and held that it has to wait.
func (r *roleRunner) publish(running, held bool) {
	s := state{event: r.role.ID, cleared: r.owns(r.group) && !held, held: held, undone: !r.owns(r.group) && r.record.undone()}
	if r.started != r.role.ID {
		r.started, r.start = r.role.ID, track.Start{Began: time.Now()}
	}
	if !running && r.start.Ended.IsZero() {
		r.start.Ended = time.Now()
	}
	s.start, s.stuck = r.start, r.stuck
	if old := r.state.Swap(&s); old == nil || *old != s {
		r.progressed.Tell()
	}
}

// Progressed returns a channel that is closed when the commands for a role have made progress.
func (h *Hooks) Progressed() <-chan struct{} { return h.progressed.Next() }

func (h *Hooks) runners() []*roleRunner { return append([]*roleRunner{h.role}, *h.groups.Load()...) }

func (h *Hooks) stateOf(group string) state {
	for _, r := range h.runners() {
		if s := r.state.Load(); r.group == group && s != nil {
			return *s
		}
	}
	return state{}
}

// leases reports whether this director has the lease of a group. The events follow a moment later.
func (h host) leases(group string) bool {
	slots := h.current.Get().Slots
	id, found := slots.Named(group)
	return found && slots.Usable().Has(id) && h.current.Lease(id) > 0
}

// alwaysWaits reports whether the active command waits after any move.
func alwaysWaits(h configs.Hooks) bool { return h.WaitForStandby > 0 && starts(h) }

// waiting returns a fault for the groups whose clients wait for the former owner's standby command, or nil.
func (h *Hooks) waiting() *fault.Fault {
	var groups []string
	for _, r := range h.runners() {
		s := r.state.Load()
		if s == nil || !h.leases(r.group) {
			continue
		}

		// The runner hears of the lease a moment later.
		willWait := !s.cleared && alwaysWaits(h.settings.Get().Hooks.For(r.group))
		if s.held || willWait {
			groups = append(groups, r.group)
		}
	}
	if groups == nil {
		return nil
	}
	return &fault.Fault{
		Code: fault.HookWaits, Subject: fault.Subject{Groups: ipvs.GroupNamesOf(groups...)},
		Message: "the hook active waits until the former owner's hook standby has ended",
	}
}

// ReportStarts tells which groups this director owns, and when their programs were started, until ctx ends.
func (h *Hooks) ReportStarts(ctx context.Context, tell func(map[string]track.Start)) error {
	known, since := roles{position: h.events.Former()}, map[string]time.Time{}
	for ctx.Err() == nil {
		added, progressed, changed, decided := h.events.Added(), h.Progressed(), h.settings.Changed(), h.current.Changed()
		known.advance(h.events, "")
		r, starts, seen := h.current.Get(), map[string]track.Start{}, map[string]time.Time{}
		for group, rise := range known.owned {
			// The time of an event would move with the wall clock.
			seen[rise.ID] = cmp.Or(since[rise.ID], time.Now())
			hooked, s := len(h.settings.Get().Hooks.For(group).Active) > 0, h.stateOf(group)
			empty := group == slot.DefaultName && r.VIPs.Count(slot.Default) == 0 && r.Slots.InUse().Groups() != 0
			switch {
			case hooked && s.event == rise.ID:
				starts[group] = s.start
			case hooked:
				starts[group] = track.Start{}
			case !empty:
				starts[group] = track.Start{Began: seen[rise.ID], Ended: seen[rise.ID]}
			}
		}
		tell(starts)
		since = seen
		select {
		case <-ctx.Done():
		case <-added:
		case <-progressed:
		case <-changed:
		case <-decided:
		}
	}
	return nil
}
