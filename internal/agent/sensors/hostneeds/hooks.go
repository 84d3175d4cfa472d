package hostneeds

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/needs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// earlyTime is how long after a hook a lack still counts as an effect of the takeover. It is short, because the
// pause that follows keeps the VIPs from a director whose hook may well supply the need again.
const earlyTime = 3 * time.Second

// A hookRecord is what the tenures of this director have shown about a need that its hooks active may supply.
type hookRecord struct {
	supplied bool // it has been met after the hooks of this tenure
	worked   bool // it was supplied in this tenure or an earlier one
	failed   bool // it was not, although the hooks had run, and has not been met since

	missed, appeared time.Time // the last look that found it missing, and the look after that
	brought          bool      // it has once appeared with a hook, and not merely before or after one

	// delay is the Delay of its fault. With it, the rank pauses the moves for a lack that each takeover brings anew.
	delay time.Duration
}

// noteLook records when the need was last missing.
func (h *hookRecord) noteLook(now time.Time, missing bool) {
	switch {
	case missing:
		h.missed, h.appeared = now, time.Time{}
	case !h.missed.IsZero() && h.appeared.IsZero():
		h.appeared = now
	}
}

// cameWith reports whether the need may have appeared while that hook ran, or just after it.
func (h *hookRecord) cameWith(hook track.Start) bool {
	return h.appeared.After(hook.Began) && h.missed.Before(hook.Ended.Add(earlyTime))
}

// hooksFor returns the groups whose hook active, or the reader of whose FIFO, may serve the clients of n. Those of a mark
// may belong to any group.
func (e Examiner) hooksFor(n needs.Need) []string {
	groups := []string{n.Group}
	if n.Marked {
		groups = e.Config.Hooks.NamedGroups()
	}
	return slices.DeleteFunc(groups, func(group string) bool { return !e.Config.Hooks.ActsOnRise(group) })
}

func leftToHook(r needs.Result) needs.Result {
	if r.State == needs.Lacking {
		r.State = needs.Noted
		r.Message += ", unless the hook active or the reader of a FIFO changes that"
	}
	return r
}

// considerHooks leaves to the hooks active what any of them may still supply. Hooks that have failed to do so excuse
// nothing on a standby either, or the VIPs would circle among directors that all lack the need.
func (w *Watcher) considerHooks(e Examiner, started map[string]track.Start, results []needs.Result, now time.Time) {
	started = w.awaitReaders(e.Config.Hooks, started, now)
	records := map[needs.Key]hookRecord{}
	for i, n := range w.list {
		if !n.Kind.HookMaySupply() {
			continue
		}
		groups := slices.DeleteFunc(e.hooksFor(n), w.lacksGroup)
		if len(groups) == 0 {
			continue
		}

		ended, ran, took := startsOf(groups, started)
		r, record := &results[i], w.hooks[n.Key]
		record.supplied = ran && (record.supplied || r.State == needs.Met)
		record.worked = record.worked || record.supplied
		record.noteLook(now, r.Missing())
		withHook := slices.ContainsFunc(groups, func(group string) bool { return record.cameWith(started[group]) })
		record.brought = record.brought || record.supplied && withHook
		record.failed = r.State != needs.Met && (record.failed || ran && !record.supplied && r.Missing())
		record.delay = took + earlyTime
		records[n.Key] = record

		if !ended && !record.failed {
			*r = leftToHook(*r)
		}
	}
	w.hooks = records
}

// awaitReaders treats the reader of a FIFO as a hook that takes earlyTime, because nothing tells when it has finished. It
// returns the starts that have ended, and asks for a look when another does.
func (w *Watcher) awaitReaders(hooks configs.Hooks, started map[string]track.Start, now time.Time) map[string]track.Start {
	ended := map[string]track.Start{}
	for group, s := range started {
		if onlyReader := hooks.ActsOnRise(group) && len(hooks.For(group).Active) == 0; onlyReader {
			s.Ended = s.Ended.Add(earlyTime)
			if left := s.Ended.Sub(now); left > 0 {
				time.AfterFunc(left, w.wake.Send)
				continue
			}
		}
		ended[group] = s
	}
	return ended
}

// lacksGroup reports whether a name in the configuration is not in the table, so that its hook never runs.
func (w *Watcher) lacksGroup(name string) bool {
	return name != api.DefaultGroup && !slices.ContainsFunc(w.table.Groups(), func(g ipvs.Group) bool { return g.Name == name })
}

// startsOf reports whether the hooks of all these groups have ended, whether they also could run, and how long the
// slowest took.
func startsOf(groups []string, started map[string]track.Start) (ended, ran bool, took time.Duration) {
	ran = true
	for _, group := range groups {
		s, owns := started[group]
		if !owns {
			return false, false, 0
		}
		ran = ran && !s.Untried
		took = max(took, s.Ended.Sub(s.Began))
	}
	return true, ran, took
}
