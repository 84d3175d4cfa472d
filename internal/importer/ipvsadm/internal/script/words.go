package script

import (
	"errors"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/pattern"
	"mvdan.cc/sh/v3/syntax"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// words are expanded words. Even the number of those from index known on is unknown.
type words struct {
	list    []string
	known   int
	unknown *cause
}

// from returns the words from index n on.
func (w words) from(n int) words {
	return words{w.list[min(n, len(w.list)):], max(w.known-n, 0), w.unknown}
}

// shape is what an expansion needs to know about its syntax beforehand.
type shape struct {
	nodes, bytes int
	patterns     int            // operators that match a pattern
	replaces     bool           // with ${name/pattern/text}, and a pattern that may have letters
	chooses      bool           // with an operator such as ${name:+text}
	lists        bool           // it may visit all elements of an array
	uses         map[string]int // of each name, except those that need no value
	defaults     map[string]bool
	assigned     map[string]bool
}

func (s *shell) shapeOf(node syntax.Node) *shape {
	if sh := s.shapes[node]; sh != nil {
		return sh
	}
	sh := &shape{uses: map[string]int{}, defaults: map[string]bool{}, assigned: map[string]bool{}}
	depth := 0
	syntax.Walk(node, func(n syntax.Node) bool {
		switch n := n.(type) {
		case nil:
			depth--
			return true
		case *syntax.CmdSubst, *syntax.ProcSubst:
			return false
		case *syntax.Lit:
			sh.uses[n.Value]++
			sh.bytes += len(n.Value)
		case *syntax.SglQuoted:
			sh.bytes += len(n.Value)
		case *syntax.ParamExp:
			sh.parameter(n)
		case *syntax.BinaryArithm:
			if w, ok := n.X.(*syntax.Word); ok && n.Op == syntax.Assgn {
				sh.uses[w.Lit()]--
				sh.assigned[w.Lit()] = true
			}
		}
		sh.nodes++
		if depth++; depth > MaxDepth {
			s.fail("the expression is nested deeper than the limit of %d", MaxDepth)
		}
		return true
	})
	if len(s.shapes) == 1000 { // enough for a loop
		clear(s.shapes)
	}
	s.shapes[node] = sh
	return sh
}

func (sh *shape) parameter(p *syntax.ParamExp) {
	if w, ok := p.Index.(*syntax.Word); p.Excl || ok && !p.Length && (w.Lit() == "@" || w.Lit() == "*") {
		sh.lists = true
	}
	if p.Repl != nil {
		sh.patterns++
		sh.replaces = sh.replaces || p.Repl.Orig != nil && (p.Repl.Orig.Lit() == "" || strings.ContainsFunc(p.Repl.Orig.Lit(), unicode.IsLetter))
	}
	sh.chooses = sh.chooses || p.Exp != nil
	if p.Exp == nil || p.Param == nil {
		return
	}
	switch p.Exp.Op {
	case syntax.DefaultUnset, syntax.DefaultUnsetOrNull, syntax.AssignUnset, syntax.AssignUnsetOrNull:
		sh.uses[p.Param.Value]--
		sh.defaults[p.Param.Value] = true
	default:
		sh.patterns++
	}
}

// expansion is the environment of one expansion. It records whether the result used something unknown.
type expansion struct {
	s       *shell
	shape   *shape
	read    int // bytes
	gets    int
	unknown *cause
}

// patternSteps is the cost of compiling a pattern.
const patternSteps = 20

// expand calls do with the configuration for expanding node, and returns why the result is unknown.
func (s *shell) expand(node syntax.Node, do func(*expand.Config) error) *cause {
	if w, ok := node.(*syntax.Word); ok && w == nil {
		return nil
	}
	e := &expansion{s: s, shape: s.shapeOf(node)}
	s.spend(1 + e.shape.nodes/4 + e.shape.patterns*patternSteps)
	e.reads(e.shape.bytes)
	if e.shape.replaces && !s.option("nocasematch").failed() {
		e.unknown = &cause{s.at, "a replacement with the option nocasematch, which the import does not evaluate"}
	}
	// Unlike bash, package expand also complains of an empty array, and of a text that an operator does not choose. In a
	// subshell, the error would not end the script.
	noUnset := s.option("nounset").ok() && !e.shape.lists && !e.shape.chooses && s.subshells == 0
	err := do(&expand.Config{Env: e, CmdSubst: e.substitute, ProcSubst: e.process, NoUnset: noUnset})
	if err != nil && e.unknown == nil {
		if s.doubt() == nil {
			s.fail("cannot expand a word: %s", short(err.Error()))
		}
		return s.doubt().cause
	}
	return e.unknown
}

// reads counts the steps for n bytes. Matching takes the size of the pattern times that of the text.
func (e *expansion) reads(n int) {
	e.read += n
	e.s.spend(n / stepBytes)
	if e.shape.patterns > 0 {
		e.s.spend(product(n, e.read, 256))
	}
}

// product returns the steps for a*b/per, without overflowing an int of 32 bits.
func product(a, b int, per int64) int { return int(min(int64(a)*int64(b)/per, MaxSteps+1)) }

func text(value string) expand.Variable {
	return expand.Variable{Set: true, Kind: expand.String, Str: value}
}

func (e *expansion) unknowable(why *cause) expand.Variable {
	e.unknown = first(e.unknown, why)
	return text("")
}

// Get implements expand.Environ. An unknown variable counts as set, so that package expand does not look
// up a home directory.
func (e *expansion) Get(name string) expand.Variable {
	s := e.s
	optional := e.shape.uses[name] == 0
	if name == "PWD" && optional { // package expand asks for each word, to match file names
		return expand.Variable{}
	}
	if name != "IFS" {
		s.spend(1)
	}
	if e.gets++; e.gets > 2*e.shape.nodes && optional && name != "IFS" { // arithmetic parses values as expressions
		s.spend(patternSteps)
	}
	if n, err := strconv.Atoi(name); err == nil && n > 0 {
		args := s.arguments()
		switch {
		case n <= args.known:
			e.reads(len(args.list[n-1]))
			return text(args.list[n-1])
		case args.unknown != nil:
			return e.unknowable(args.unknown)
		case s.frame.ofScript && !optional:
			return e.unknowable(&cause{s.at, "an argument of the script other than start"})
		}
		return expand.Variable{}
	}
	switch name {
	case "@", "*", "#":
		args := s.arguments()
		if e.unknown = first(e.unknown, args.unknown); name == "#" {
			return text(strconv.Itoa(len(args.list)))
		}
		for _, arg := range args.list {
			e.reads(len(arg) + stepBytes)
		}
		return expand.Variable{Set: true, Kind: expand.Indexed, List: append([]string{}, args.list...)}
	case "?":
		e.unknown = first(e.unknown, s.last.unknown)
		return text(strconv.Itoa(s.last.code))
	}
	v := s.vars.byName[name]
	switch {
	case optional && e.shape.assigned[name] && (v == nil || v.Kind == expand.String):
		return expand.Variable{}
	case v == nil && s.vars.sourced != nil:
		return e.unknowable(&cause{s.vars.sourced.at, "$" + short(name) + ", which may come from " + s.vars.sourced.what})
	case v == nil && optional && e.shape.defaults[name]:
		s.note("the import takes the default for $%s, which the script does not set", short(name))
		return expand.Variable{}
	case v == nil:
		return e.unknowable(&cause{s.at, "$" + short(name) + ", which the script does not set"})
	}
	if why := s.vars.whyUnknown(name, v); why != nil {
		return e.unknowable(why)
	}
	if e.shape.lists {
		e.reads(v.size)
	} else {
		e.reads(v.longest)
	}
	return v.Variable
}

// Each implements expand.Environ.
func (e *expansion) Each(func(string, expand.Variable) bool) {
	e.unknowable(&cause{e.s.at, "the names of all variables"})
}

// Set implements expand.WriteEnviron.
func (e *expansion) Set(name string, to expand.Variable) error {
	if to.Kind != expand.String {
		e.s.spend(len(to.List)/8 + len(to.Map))
		e.unknowable(&cause{e.s.at, "an assignment to an element within an expression, which the import does not evaluate"})
	}
	e.s.set(name, to.Str, e.unknown)
	return nil
}

func (e *expansion) substitute(w io.Writer, cmd *syntax.CmdSubst) error {
	s := e.s
	if e.unknown != nil { // as in ${unknown:-$(command)}
		s.perhaps(e.unknown, func() { s.capture(cmd.Stmts...) })
		s.last = status{unknown: e.unknown}
		return nil
	}
	testing := s.testing
	if !s.option("inherit_errexit").ok() {
		s.testing++
	}
	out, st := s.capture(cmd.Stmts...)
	s.testing = testing
	s.last, e.unknown = st, out.unknown
	if len(cmd.Stmts) == 1 && cmd.Stmts[0].Cmd == nil {
		e.unknowable(&cause{s.at, "the contents of another file"})
	}
	e.reads(len(out.text))
	_, err := w.Write(out.text)
	return err
}

func (e *expansion) process(cmd *syntax.ProcSubst) (string, error) {
	e.unknowable(&cause{e.s.at, "a process substitution"})
	in := e.s.in
	e.s.in = &stream{unknown: e.unknown}
	e.s.perhaps(e.unknown, func() { e.s.capture(cmd.Stmts...) })
	e.s.in = in
	return "", nil
}

// arguments returns the positional parameters.
func (s *shell) arguments() words {
	if s.frame.ofScript && !s.started {
		s.started = true
		s.note("the import reads the script as if it were called with the argument start")
	}
	return s.frame.args
}

// fields expands the words of a command.
func (s *shell) fields(list ...*syntax.Word) (w words) {
	for _, word := range list {
		start := len(w.list)
		if lit := word.Lit(); lit != "" && !strings.ContainsAny(lit, `\{~`) {
			s.spend(1 + len(lit)/stepBytes)
			w.list = append(w.list, lit)
		} else {
			w.unknown = first(w.unknown, s.expand(word, func(c *expand.Config) error { return s.appendFields(&w, c, word) }))
		}
		if w.unknown = first(w.unknown, s.dropsPattern(word, w.list[start:])); w.unknown == nil {
			w.known = len(w.list)
		}
	}
	return w
}

var filePattern = lazy.MustCompile(`[*?]|\[.+\]`)

// dropsPattern returns a cause if the shell removes or refuses a field of word unless files match it. An IPv6 address in
// brackets is such a pattern.
func (s *shell) dropsPattern(word *syntax.Word, fields []string) *cause {
	if s.option("nullglob").failed() && s.option("failglob").failed() || s.option("noglob").ok() {
		return nil
	}
	bare := slices.ContainsFunc(word.Parts, func(part syntax.WordPart) bool {
		switch part := part.(type) {
		case *syntax.Lit:
			return strings.ContainsAny(part.Value, "*?[")
		case *syntax.SglQuoted, *syntax.DblQuoted:
			return false
		}
		return true
	})
	if i := slices.IndexFunc(fields, filePattern().MatchString); bare && i >= 0 {
		return &cause{s.at, "the files that match " + short(fields[i]) + ", with nullglob or failglob"}
	}
	return nil
}

// appendFields expands braces itself, because alternatives take steps even if they are empty.
func (s *shell) appendFields(w *words, c *expand.Config, word *syntax.Word) error {
	split := &syntax.Word{Parts: slices.Clone(word.Parts)}
	if o, changed := s.options["braceexpand"]; syntax.SplitBraces(split) && changed && !o.on {
		return errors.New("the import does not evaluate braces without the option braceexpand")
	}
	sh := s.shapeOf(word)
	for one, err := range expand.BracesSeq(c, split) {
		if err != nil {
			return err
		}
		s.spend(1 + len(one.Parts)/2 + sh.nodes/8 + sh.bytes/stepBytes + sh.patterns*patternSteps)
		for field, err := range expand.FieldsSeq(c, one) {
			if err != nil {
				return err
			}
			s.spend(1 + len(field)/stepBytes)
			w.list = append(w.list, field)
		}
	}
	return nil
}

// literal expands a word without splitting it.
func (s *shell) literal(word *syntax.Word) (value string, unknown *cause) {
	unknown = s.expand(word, func(c *expand.Config) (err error) {
		value, err = expand.Literal(c, word)
		return err
	})
	return value, unknown
}

func (s *shell) arithmetic(x syntax.ArithmExpr) (n int, unknown *cause) {
	unknown = s.expand(x, func(c *expand.Config) (err error) {
		n, err = expand.Arithm(c, x)
		return err
	})
	return n, unknown
}

// nonzero returns the status of (( x )). A missing x is true.
func (s *shell) nonzero(x syntax.ArithmExpr) status {
	if x == nil {
		return status{}
	}
	n, unknown := s.arithmetic(x)
	if unknown != nil {
		return status{unknown: unknown}
	}
	return statusOf(n != 0)
}

// match returns whether value matches a shell pattern.
func (s *shell) match(value string, word *syntax.Word) status {
	var glob string
	if unknown := s.expand(word, func(c *expand.Config) (err error) {
		glob, err = expand.Pattern(c, word)
		return err
	}); unknown != nil {
		return status{unknown: unknown}
	}
	return s.either("nocasematch", func(folds bool) status { return s.matchPattern(value, glob, folds) })
}

// caseClass matches the classes that bash, unlike package pattern, does not fold.
var caseClass = lazy.MustCompile(`\[:(upper|lower):\]`)

func (s *shell) matchPattern(value, glob string, folds bool) status {
	if !strings.ContainsAny(glob, `*?[\(`) {
		return statusOf(glob == value || folds && strings.EqualFold(glob, value))
	}
	mode := pattern.EntireString | pattern.ExtendedOperators
	if folds {
		mode |= pattern.NoGlobCase
	}
	s.spend(patternSteps + product(len(glob), len(value)+64, 16))
	if expr, err := pattern.Regexp(glob, mode); err == nil && !(folds && caseClass().MatchString(glob)) {
		if re, err := regexp.Compile(expr); err == nil {
			return statusOf(re.MatchString(value))
		}
	}
	return status{unknown: &cause{s.at, "the pattern " + short(glob) + ", which the import does not evaluate"}}
}
