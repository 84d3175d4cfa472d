package script

import (
	"maps"
	"slices"

	"mvdan.cc/sh/v3/syntax"
)

// The script of a container or a service often never ends. Its table is the one that it has when it begins to wait.

// idleRounds is the number of rounds without a change of the table after which a loop is examined.
const idleRounds = 50

// hang ends the script at a command that never returns. The reader of a pipe may end its writer, though.
func (s *shell) hang() {
	if s.out != nil {
		s.write("", &cause{s.at, "endless output"})
	} else {
		s.note("this never ends, and changes nothing in the table; the import skips what would follow it")
		s.hung = true
	}
	s.jump = exits
}

// waitsForever reports whether a command never returns.
func (s *shell) waitsForever(name string, args words) bool {
	switch name {
	case "sleep":
		return slices.Contains(args.list, "infinity") || slices.Contains(args.list, "inf")
	case "tail":
		return len(args.list) == 2 && (args.list[0] == "-f" || args.list[0] == "-F")
	case "wait": // with arguments, it is unknown for which job
		return s.hungJobs > 0 && (s.hungJobs == s.jobs || len(args.list) == 0 && args.unknown == nil)
	}
	return false
}

// endless reports whether no further round of a loop changes the table or goes on after the loop. It evaluates rounds in
// doubt on a copy of the shell, so that counters become unknown.
func (s *shell) endless(body []*syntax.Stmt, more func(*shell) status) (endless bool) {
	s.spend(len(s.vars.byName)/4 + len(s.functions)/4)
	why := &cause{s.at, "the number of rounds"}
	t := *s
	t.notes, t.lines, t.doubts, t.loops = nil, map[string][]int{}, slices.Clone(s.doubts), 2
	t.functions, t.frame.locals, t.aliases = maps.Clone(s.functions), maps.Clone(s.frame.locals), maps.Clone(s.aliases)
	t.vars.report, t.vars.byName, t.in, t.out = &t.report, maps.Clone(s.vars.byName), &stream{unknown: why}, nil
	t.vars.fork()
	defer func() {
		s.steps = t.steps
		if p := recover(); p != nil { // as for a change of the table in doubt
			if _, aborted := p.(abort); !aborted {
				panic(p)
			}
			endless = false
		}
	}()
	leaves := func(j jump) bool { return j == breaks || j == returns || j == exits && s.subshells > 0 }
	endless = true
	for before, now := -1, t.vars.known(); endless && now != before; before, now = now, t.vars.known() {
		t.perhaps(why, func() {
			mark := len(t.doubts)
			t.list(body)
			endless = t.jump == noJump || t.jump == continues && t.levels == 1
			endless = endless && !slices.ContainsFunc(t.doubts[mark:], func(d *doubt) bool { return leaves(d.after) })
			t.jump = noJump
		})
		t.perhaps(why, func() { endless = endless && more(&t).ok() })
	}
	return endless
}
