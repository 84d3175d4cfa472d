package script

import (
	"maps"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// list evaluates statements until one jumps.
func (s *shell) list(stmts []*syntax.Stmt) status {
	var st status
	for _, stmt := range stmts {
		if s.jump != noJump {
			break
		}
		st = s.stmt(stmt)
	}
	return st
}

// condition evaluates statements whose failure does not end the script.
func (s *shell) condition(stmts ...*syntax.Stmt) status {
	s.testing++
	st := s.list(stmts)
	s.testing--
	return st
}

func (s *shell) stmt(stmt *syntax.Stmt) (st status) {
	s.at = stmt.Position
	s.spend(1)
	if s.depth++; s.depth > MaxDepth {
		s.fail("blocks, lists and function calls are nested deeper than the limit of %d", MaxDepth)
	}
	in, out, piped := s.in, s.out, s.piped == stmt
	for _, r := range stmt.Redirs {
		redirect(s, r)
	}
	switch {
	case stmt.Background:
		s.subshell(func() status { return s.command(stmt.Cmd) })
		if s.jobs++; s.hung {
			s.hungJobs, s.hung, s.jump = s.hungJobs+1, false, noJump
		}
	case stmt.Negated:
		s.testing++
		st = s.command(stmt.Cmd).not()
		s.testing--
	default:
		st = s.command(stmt.Cmd)
		if st.failed() && s.option("errexit").ok() && s.testing == 0 && !piped && s.jump == noJump && s.doubt() == nil && endsOnError(stmt.Cmd) {
			s.at = stmt.Position
			s.fail("this command fails on a host without services, and set -e ends the script; correct or remove it")
		}
	}
	s.in, s.out, s.last = in, out, st
	s.depth--
	return st
}

// endsOnError reports whether set -e applies to the status of cmd itself.
func endsOnError(cmd syntax.Command) bool {
	switch cmd := cmd.(type) {
	case *syntax.BinaryCmd:
		return cmd.Op == syntax.Pipe || cmd.Op == syntax.PipeAll
	case *syntax.Block, *syntax.IfClause, *syntax.CaseClause, *syntax.ForClause, *syntax.WhileClause:
		return false
	}
	return true
}

func (s *shell) command(cmd syntax.Command) (st status) {
	switch cmd := cmd.(type) {
	case nil:
	case *syntax.CallExpr:
		return call(s, cmd)
	case *syntax.Block:
		return s.list(cmd.Stmts)
	case *syntax.Subshell:
		return s.subshell(func() status { return s.list(cmd.Stmts) })
	case *syntax.BinaryCmd:
		return s.binary(cmd)
	case *syntax.IfClause:
		return s.branch(cmd)
	case *syntax.CaseClause:
		return s.choose(cmd)
	case *syntax.ForClause:
		return s.forLoop(cmd)
	case *syntax.WhileClause:
		return s.loop(cmd.Do, false, func(s *shell) status {
			if cmd.Until {
				return s.condition(cmd.Cond...).not()
			}
			return s.condition(cmd.Cond...)
		})
	case *syntax.FuncDecl:
		s.define(cmd)
	case *syntax.DeclClause:
		declare(s, cmd)
	case *syntax.TestClause:
		return testExpr(s, cmd.X)
	case *syntax.ArithmCmd:
		return s.nonzero(cmd.X)
	case *syntax.LetClause:
		for _, x := range cmd.Exprs {
			st = s.nonzero(x)
		}
	case *syntax.TimeClause:
		if cmd.Stmt != nil {
			return s.stmt(cmd.Stmt)
		}
	default:
		s.fail("the import does not evaluate this kind of command; %s", importSaved)
	}
	return st
}

// subshell evaluates code, and then undoes its changes to the shell.
func (s *shell) subshell(code func() status) status {
	s.spend(2 + len(s.functions)/4)
	mark, frame, functions, options, loops := len(s.doubts), s.frame, s.functions, s.options, s.loops
	s.functions, s.frame.locals, s.loops = maps.Clone(functions), map[string]*variable{}, 0
	s.subshells++
	undo := s.vars.fork()
	st := code()
	undo()
	s.subshells--
	s.frame, s.functions, s.options, s.loops, s.jump = frame, functions, options, loops, noJump
	if s.hung {
		s.jump = exits
	}
	if why := s.settle(mark, exits); why != nil {
		return status{unknown: why}
	}
	return st
}

// capture returns the output of a subshell.
func (s *shell) capture(stmts ...*syntax.Stmt) (*stream, status) {
	at, outer, out := s.at, s.out, &stream{under: s.doubt()}
	s.out = out
	st := s.subshell(func() status { return s.list(stmts) })
	s.at, s.out = at, outer
	return out, st
}

func (s *shell) binary(cmd *syntax.BinaryCmd) status {
	if cmd.Op == syntax.Pipe || cmd.Op == syntax.PipeAll {
		return s.pipe(cmd)
	}
	x := s.condition(cmd.X)
	if s.jump != noJump {
		return x
	}
	return s.combine(x, cmd.Op == syntax.AndStmt, func() status { return s.stmt(cmd.Y) })
}

func (s *shell) pipe(cmd *syntax.BinaryCmd) (last status) {
	var before status
	s.piped = cmd.X
	s.in, before = s.capture(cmd.X)
	s.piped = cmd.Y
	inShell := s.option("lastpipe")
	if inShell.unknown != nil {
		s.note("the import assumes that the option lastpipe is off")
	}
	if inShell.ok() {
		last = s.stmt(cmd.Y)
	} else {
		last = s.subshell(func() status { return s.stmt(cmd.Y) })
	}
	return s.either("pipefail", func(on bool) status {
		if on && (last.ok() || last.unknown != nil && before.failed()) {
			return before
		}
		return last
	})
}

// combine returns the status of x && second, or of x || second.
func (s *shell) combine(x status, and bool, second func() status) status {
	if x.unknown == nil {
		if x.ok() == and {
			return second()
		}
		return x
	}
	var y status
	s.perhaps(x.unknown, func() { y = second() })
	if and && y.failed() || !and && y.ok() {
		return y
	}
	return x
}

func (s *shell) branch(cmd *syntax.IfClause) status {
	for ; cmd != nil; cmd = cmd.Else {
		st := s.condition(cmd.Cond...)
		switch {
		case s.jump != noJump:
			return st
		case st.unknown != nil:
			s.perhaps(st.unknown, func() { s.list(cmd.Then) })
			s.depth++
			s.perhaps(st.unknown, func() { s.branch(cmd.Else) })
			s.depth--
			return st
		case st.ok():
			return s.list(cmd.Then)
		}
	}
	return status{}
}

func (s *shell) choose(cmd *syntax.CaseClause) (st status) {
	word, unknown := s.literal(cmd.Word)
	fallen := false
	for _, item := range cmd.Items {
		matched := fallen
		for _, p := range item.Patterns {
			if !matched && unknown == nil {
				m := s.match(word, p)
				matched, unknown = m.ok(), m.unknown
			}
		}
		s.spend(1)
		switch {
		case unknown != nil:
			s.perhaps(unknown, func() { s.list(item.Stmts) })
			st = status{unknown: unknown}
		case matched:
			st = s.list(item.Stmts)
			if fallen = item.Op == syntax.Fallthrough; item.Op == syntax.Break || s.jump != noJump {
				return st
			}
		}
	}
	return st
}

func (s *shell) forLoop(cmd *syntax.ForClause) status {
	if c, ok := cmd.Loop.(*syntax.CStyleLoop); ok {
		step := c.Init
		return s.loop(cmd.Do, false, func(s *shell) status {
			s.nonzero(step)
			step = c.Post
			return s.nonzero(c.Cond)
		})
	}
	iter := cmd.Loop.(*syntax.WordIter)
	items := s.fields(iter.Items...)
	if !iter.InPos.IsValid() {
		items = s.arguments()
	}
	if cmd.Select {
		items = words{unknown: &cause{s.at, "the user's choice"}}
	}
	next := 0
	return s.loop(cmd.Do, true, func(s *shell) status {
		if next < items.known && !s.option("noglob").ok() && strings.ContainsAny(items.list[next], "*?") {
			items.known, items.unknown = next, &cause{cmd.ForPos, "the files that match " + short(items.list[next])}
		}
		switch {
		case next < items.known:
			s.set(iter.Name.Value, items.list[next], nil)
			next++
			return status{}
		case items.unknown != nil:
			s.set(iter.Name.Value, "", items.unknown)
			return status{unknown: items.unknown}
		}
		return statusOf(false)
	})
}

// loop evaluates body while more succeeds. If the number of rounds is unknown, it evaluates rounds in doubt
// until no more variables become unknown. The loop over a list is finite.
func (s *shell) loop(body []*syntax.Stmt, finite bool, more func(*shell) status) (st status) {
	mark := len(s.doubts)
	round := func() (again bool) {
		inner := len(s.doubts)
		st = s.list(body)
		s.settle(inner, continues)
		if s.jump != continues && s.jump != breaks {
			return s.jump == noJump
		}
		if s.levels--; s.levels > 0 {
			return false
		}
		again, s.jump = s.jump == continues, noJump
		return again
	}
	s.loops++
	for at, changes, idle := s.at, s.changes, 0; ; idle++ {
		s.spend(1)
		if changes != s.changes {
			changes, idle = s.changes, 0
		}
		if idle == idleRounds && !finite && s.endless(body, more) {
			s.at = at
			s.hang()
			break
		}
		next := more(s)
		if next.ok() && s.doubt() != nil && len(s.doubts) > mark && s.doubt().after == breaks {
			next.unknown = s.doubt().cause // as in while true; do ping && break; done
		}
		if next.unknown != nil && s.jump == noJump {
			for before, now := -1, s.vars.known(); now != before; before, now = now, s.vars.known() {
				s.perhaps(next.unknown, func() { round(); more(s) })
			}
			st = next
		}
		if !next.ok() || !round() {
			break
		}
	}
	s.loops--
	if why := s.settle(mark, breaks); why != nil {
		return status{unknown: why}
	}
	return st
}

// function is a definition of a function. A name has several if they depend on unknown conditions.
type function struct {
	body  *syntax.Stmt
	under *doubt
}

// frame is the state of a function call, or of the script itself.
type frame struct {
	name     string
	args     words
	ofScript bool                 // args are the script's
	locals   map[string]*variable // the hidden variables
	options  options              // to restore at the end, after local -
}

func (s *shell) define(cmd *syntax.FuncDecl) {
	if cmd.Name == nil {
		s.fail("the function has no name")
	}
	var others []function
	if s.doubt() != nil {
		others = s.functions[cmd.Name.Value]
	}
	s.spend(len(others))
	s.functions[cmd.Name.Value] = append([]function{{cmd.Body, s.doubt()}}, others...)
}

func (s *shell) callFunction(name string, args words) (st status) {
	run := func(f function) {
		mark, outer, loops := len(s.doubts), s.frame, s.loops
		s.frame, s.loops = frame{name: name, args: args, locals: map[string]*variable{}}, 0
		st = s.stmt(f.body)
		for name, v := range s.frame.locals {
			s.vars.put(name, v)
		}
		if s.frame.options != nil {
			s.options = s.frame.options
		}
		if s.frame, s.loops = outer, loops; s.jump == returns {
			s.jump = noJump
		}
		if why := s.settle(mark, returns); why != nil {
			st = status{unknown: why}
		}
	}
	all := s.functions[name]
	d := all[0].under
	if d == nil || !d.closed {
		run(all[0])
		return st
	}
	for _, f := range all {
		s.perhaps(d.cause, func() { run(f) })
	}
	return status{unknown: d.cause}
}
