package hooks

import (
	"context"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// checkerPoll is the interval at which a director whose program needs the checker asks it, and its patience.
const checkerPoll = 2 * time.Second

// needChecker returns the groups whose programs the checker starts or checks only on their owner. Nothing else would
// show its absence on a standby.
func needChecker(cfg *configs.Config, slots *slot.Map) (groups []string) {
	for id := range slots.InUse().All() {
		group := slots.Name(id)
		hooks := cfg.Hooks.For(group)
		needs := func(t configs.Tracked) bool {
			return t.OwnerOnly && (t.Groups.IsZero() || t.Groups.Has(group)) && (starts(hooks) || t.Check.Exec != nil)
		}
		if alwaysWaits(hooks) || slices.ContainsFunc(cfg.Track, needs) {
			groups = append(groups, group)
		}
	}
	return groups
}

// watchChecker keeps obstacle up to date until ctx ends.
func (h *Hooks) watchChecker(ctx context.Context) {
	for {
		changed := h.settings.Changed()
		var again <-chan time.Time
		var f *fault.Fault
		if cfg := h.settings.Get(); follows(cfg) {
			f = h.askChecker(ctx, cfg)
			again = time.After(quiet.UntilBeat(checkerPoll))
		}
		if ctx.Err() != nil {
			return
		}
		if before := h.obstacle.Load(); before != nil && f != nil {
			f.Since = before.Since
		}
		h.obstacle.Store(f)
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-again:
		}
	}
}

// askChecker returns why the checker could not start a program that needs it, or nil.
func (h *Hooks) askChecker(ctx context.Context, cfg *configs.Config) *fault.Fault {
	slots := h.current.Get().Slots
	groups := needChecker(cfg, slots)
	if len(groups) == 0 {
		return nil
	}
	var names []string
	for _, group := range groups {
		names = append(names, startCommands(cfg, group)...)
	}
	asking, cancel := context.WithTimeout(ctx, checkerPoll)
	defer cancel()
	reasons, err := h.checker.Unrunnable(asking, names)
	f := &fault.Fault{Code: fault.NoChecker, Since: time.Now(), Message: "the checker does not answer, so the program that follows the VIPs can neither start nor stop"}
	if err == nil {
		// Any one command of a list may be the one that starts the program.
		groups = slices.DeleteFunc(groups, func(group string) bool {
			commands := startCommands(cfg, group)
			return len(commands) == 0 || slices.ContainsFunc(commands, func(name string) bool { return reasons[name] == "" })
		})
		if len(groups) == 0 {
			return nil
		}
		f.Code, f.Message = fault.HookUnrunnable, "the hook active could not run: "+reasons[startCommands(cfg, groups[0])[0]]
	}
	if slots.InUse().Groups() != 0 {
		f.Groups = ipvs.GroupNamesOf(groups...)
	}
	return f
}

func startCommands(cfg *configs.Config, group string) (names []string) {
	for _, command := range cfg.Hooks.For(group).Of(onActive) {
		names = append(names, configs.CommandName(command))
	}
	return names
}
