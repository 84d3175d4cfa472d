package hooks

import (
	"maps"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// Programs takes the tracker's remarks, drops those that the hooks explain, and adds what the checker lacks.
//
// The words of a command line matter only until the hook has first started the unit. The tracker then knows better.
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
		case f.Code == fault.UnitUnloadable && some(activeMentions("systemd-run")), f.Code == fault.UnitMasked && some(activeMentions("unmask")):
			continue
		case f.Code == fault.UnitMasked && some(starts) && !some(activeMentions("systemctl")):
			f.Code, f.Remedy = fault.UnitInDoubt, "unless the script of the hook active unmasks it, "+f.Remedy
		case f.Code == fault.StartFailed && f.Remedy == "" && (!some(starts) || h.haveFailed(groups)):
			// The usual remedy, "hooks run", clears the fault only after a hook standby that succeeds.
			f.Remedy = "repair the program there, and try it: ipvs-ha transfer NODE"
		}
		list = append(list, f)
	}
	if f := h.obstacle.Load(); f != nil {
		list = append(list, *f)
	}
	return list
}

// MayPrepare returns track.Config.MayPrepare for the newest settings.
func MayPrepare(settings func() *configs.Config) func(track.Object) bool {
	return func(o track.Object) bool {
		hooks := settings().Hooks
		var commands [][]string
		for _, group := range groupsWithHooks(hooks) {
			if (fault.Fault{Subject: fault.Subject{Groups: o.Groups}}).CountsFor(group) {
				commands = append(commands, hooks.For(group).Of(onActive)...)
			}
		}

		if len(commands) == 0 { // the reader of a FIFO may start the program instead
			return len(hooks.FIFOs) > 0
		}
		return slices.ContainsFunc(commands, func(command []string) bool { return !onlyStarts(command) })
	}
}

var (
	// launcher matches the words that may precede a program without doing anything else, as in "env A=1" and "sh -c".
	launcher = lazy.MustCompile(`^((.*/)?(env|sudo|exec|sh|bash)|-[\w-]+|\w+=[\w/.:=-]*)$`)
	// plainStart matches a call that cannot bring up a unit that is missing, masked or invalid.
	plainStart = lazy.MustCompile(`^([\w/]*/)?systemctl( -[\w=-]+)* (start|restart|reload)( [\w@:.=\\-]+)+$`)
)

// onlyStarts reports whether a command is certain to be a plain systemctl start, restart or reload.
func onlyStarts(command []string) bool {
	line := strings.NewReplacer("&&", ";", "\n", ";").Replace(strings.Join(command, " "))
	for call := range strings.SplitSeq(strings.Trim(line, "; "), ";") {
		words := strings.Fields(call)
		for len(words) > 0 && launcher().MatchString(words[0]) {
			words = words[1:]
		}
		if !plainStart().MatchString(strings.Join(words, " ")) {
			return false
		}
	}
	return true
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

// activeMentions returns a test whether the commands of the hook active contain a text. What a script does is unknown.
func activeMentions(text string) func(configs.Hooks) bool {
	return func(h configs.Hooks) bool {
		return slices.ContainsFunc(slices.Concat(h.Of(onActive)...), func(word string) bool { return strings.Contains(word, text) })
	}
}

// haveFailed reports whether the last hook of one of these groups has failed.
func (h *Hooks) haveFailed(groups []string) bool {
	return slices.ContainsFunc(h.runners(), func(r *roleRunner) bool { return slices.Contains(groups, r.group) && r.fault.Load() != nil })
}

// haveStopped reports whether the hooks standby of these groups have done all that they can.
func (h *Hooks) haveStopped(groups []string) bool {
	f := h.obstacle.Load()
	return f != nil && f.Code == fault.NoChecker || !slices.ContainsFunc(groups, func(group string) bool { return !h.undone(group) })
}
