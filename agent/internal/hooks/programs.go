package hooks

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// checkerPoll is the interval at which a director whose program needs the checker asks it, and its patience.
const checkerPoll = 2 * time.Second

// Programs takes the tracker's remarks, drops those that the hooks explain, and adds the absence of a needed checker.
func (h *Hooks) Programs(remarks []fault.Fault) (list []fault.Fault) {
	hooks := h.settings.Get().Hooks
	for _, f := range remarks {
		groups := slices.DeleteFunc(groupsWithHooks(hooks), func(group string) bool { return !f.CountsFor(group) })
		some := func(has func(configs.Hooks) bool) bool {
			return slices.ContainsFunc(groups, func(group string) bool { return has(hooks.For(group)) })
		}
		switch {
		case f.Code == fault.SecondCopy && !(some(stops) && h.haveStopped(groups)):
			continue
		case f.Code == fault.UnitUnloadable && some(makesUnit):
			continue
		case f.Code == fault.StartFailed && f.Remedy == "" && !some(starts):
			f.Remedy = "repair the program there, and try it: ipvs-ha transfer NODE"
		}
		list = append(list, f)
	}
	if f := h.noChecker.Load(); f != nil {
		list = append(list, *f)
	}
	return list
}

// follows reports whether a program follows the VIPs.
func follows(cfg *configs.Config) bool {
	return cfg.Hooks.WaitForStandby > 0 || slices.ContainsFunc(cfg.Track, func(t configs.Tracked) bool { return t.OwnerOnly })
}

func groupsWithHooks(h configs.Hooks) []string {
	return append([]string{slot.DefaultName}, slices.Sorted(maps.Keys(h.Groups))...)
}

func starts(h configs.Hooks) bool { return len(h.Active) > 0 }

// stops is false for a program that is left running on purpose.
func stops(h configs.Hooks) bool { return len(h.Standby) > 0 }

// makesUnit reports whether the hook active visibly creates or unmasks a unit, which a standby then lacks by design.
func makesUnit(h configs.Hooks) bool {
	return slices.ContainsFunc(slices.Concat(h.Of(onActive)...), func(word string) bool {
		return strings.Contains(word, "systemd-run") || strings.Contains(word, "unmask")
	})
}

// haveStopped reports whether the hooks standby of these groups have done all that they can.
func (h *Hooks) haveStopped(groups []string) bool {
	return h.noChecker.Load() != nil || !slices.ContainsFunc(groups, func(group string) bool { return !h.undone(group) })
}

// needChecker returns the groups whose programs the checker starts or checks only on their owner. Nothing else would
// show its absence on a standby.
func needChecker(cfg *configs.Config, slots *slot.Map) (groups []string) {
	for id := range slots.InUse().All() {
		group := slots.Name(id)
		hooks := cfg.Hooks.For(group)
		needs := func(t configs.Tracked) bool {
			return t.OwnerOnly && (t.Groups.IsZero() || t.Groups.Has(group)) && (starts(hooks) || t.Check.Exec != nil)
		}
		if waits(hooks) || slices.ContainsFunc(cfg.Track, needs) {
			groups = append(groups, group)
		}
	}
	return groups
}

// watchChecker keeps noChecker up to date until ctx ends.
func (h *Hooks) watchChecker(ctx context.Context) {
	for ctx.Err() == nil {
		changed := h.settings.Changed()
		var again <-chan time.Time
		var absent *fault.Fault
		if cfg := h.settings.Get(); follows(cfg) {
			absent = h.askChecker(ctx, cfg)
			again = time.After(quiet.UntilBeat(checkerPoll))
		}
		h.noChecker.Store(absent)
		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		}
	}
}

// askChecker returns a fault if a program needs the checker, and that does not answer.
func (h *Hooks) askChecker(ctx context.Context, cfg *configs.Config) *fault.Fault {
	slots := h.current.Get().Slots
	groups := needChecker(cfg, slots)
	asking, cancel := context.WithTimeout(ctx, checkerPoll)
	defer cancel()
	if len(groups) == 0 || h.checker.Reach(asking) == nil || ctx.Err() != nil {
		return nil
	}
	f := &fault.Fault{Code: fault.NoChecker, Since: time.Now(), Message: "the checker does not answer, so the program that follows the VIPs can neither start nor stop"}
	if slots.InUse().Groups() != 0 {
		f.Groups = ipvs.GroupNamesOf(groups...)
	}
	if before := h.noChecker.Load(); before != nil {
		f.Since = before.Since
	}
	return f
}
