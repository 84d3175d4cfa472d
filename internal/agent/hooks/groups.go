package hooks

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
)

// runGroups runs a roleRunner for each entry of hooks.groups. It returns when recording has ended, and all have run
// their last commands.
func (h *Hooks) runGroups(ctx, recording, life context.Context, standing Standing) {
	var (
		all     sync.WaitGroup
		left    notify.Change
		running sync.Map // the runners that have not returned, by group
	)
	defer all.Wait()
	known, on := roles{position: h.events.Former()}, h.host
	for {
		added, changed, decided, ended := h.events.Added(), h.settings.Changed(), h.current.Changed(), left.Next()
		former := on
		on.adopt()
		var runners []*roleRunner
		for _, group := range slices.Sorted(maps.Keys(on.cfg.Hooks.Groups)) {
			r := newRoleRunner(former, group) // it learns from its first reload whether the entry is new
			if older, found := running.LoadOrStore(group, r); found {
				runners = append(runners, older.(*roleRunner))
				continue
			}
			r.log, r.roles = r.log.With("group", group), known.clone()
			if r.role = known.start; known.owns(group) {
				r.role = known.owned[group]
			}
			runners = append(runners, r)
			all.Go(func() {
				r.run(ctx, recording, life, standing)
				running.Delete(group)
				left.Tell()
			})
		}
		h.groups.Store(&runners)
		known.advance(h.events, "")
		h.unknown.set(h.log, on.unknownGroups())
		select {
		case <-recording.Done():
		case <-added:
		case <-changed:
		case <-decided:
		case <-ended:
		}
		if recording.Err() != nil {
			return
		}
	}
}

// unknownGroups describes the names in the hooks for which the table has no group with one owner, or returns "".
func (h host) unknownGroups() string {
	r, keys := h.current.Get(), map[string]string{}
	for _, p := range h.cfg.Hooks.FIFOs {
		for _, one := range p.Instances {
			keys[followed(one)] = "hooks.fifos"
		}
	}
	for group := range h.cfg.Hooks.Groups {
		keys[group] = "hooks.groups"
	}
	maps.DeleteFunc(keys, func(group, _ string) bool { _, found := r.Slots.Named(group); return found })
	if !r.CaughtUp || len(keys) == 0 {
		return ""
	}
	names := slices.Sorted(maps.Keys(keys))
	return fmt.Sprintf("%s: the table has no group named %s, or it is an anycast group; correct the name, or add the group", keys[names[0]], shorten.SomeOf(names))
}

// followed returns the group whose state an instance gets.
func followed(one configs.Instance) string { return cmp.Or(one.Follows, slot.DefaultName) }
