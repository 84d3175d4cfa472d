package keepalived

import (
	"slices"
	"strings"
)

// statement is a keyword with its arguments and, for a block or a list in braces, its content.
//
// Converters read it only through its methods, which record the words that they hand out. leftovers
// names all other words in a note, so that nothing is lost silently.
type statement struct {
	line
	body  []*statement
	in    string     // keyword of the block
	again *statement // a later one that takes its place, or nil
	done  bool       // a converter has used the first word, or has noted why not

	verbatim string   // the text of the line
	words    []string // the keyword first; in a list, the words of a value
	consumed []bool   // for each word
	listed   bool     // it is a value in a list
}

func newStatement(l input, words []string, in *statement) *statement {
	return &statement{line: l.line, in: in.keyword(), verbatim: l.text, words: words, consumed: make([]bool, len(words))}
}

func (s *statement) keyword() string { return s.words[0] }

// count returns the number of arguments.
func (s *statement) count() int { return len(s.words) - 1 }

// arg consumes and returns the argument with index i from 1, or "". Index 0 is the first word.
func (s *statement) arg(i int) string {
	if i >= len(s.words) {
		return ""
	}
	s.consumed[i] = true
	return s.words[i]
}

// args consumes and returns all arguments. The caller converts each of them, or names it in a note.
func (s *statement) args() []string { return s.fields()[1:] }

// fields is like args, but includes the first word. It is for the values of a list.
func (s *statement) fields() []string {
	for i := range s.consumed {
		s.consumed[i] = true
	}
	return slices.Clip(s.words)
}

// rest is like args, but returns a text.
func (s *statement) rest() string { return strings.Join(s.args(), " ") }

// peek returns the arguments as text, and consumes nothing. It is for decisions and messages.
func (s *statement) peek() string { return strings.Join(s.words[1:], " ") }

// look is like arg, but consumes nothing.
func (s *statement) look(i int) string {
	if i >= len(s.words) {
		return ""
	}
	return s.words[i]
}

// command consumes a line like `notify "/path argument" user group`. It returns the program with its
// arguments, and the words after them, which the caller converts or names in a note.
func (s *statement) command() (args, rest []string) {
	s.fields()
	return scriptOf(s.verbatim)
}

// escaped is like args, for the keywords whose arguments may have single quotes and escape sequences.
// It returns nil if a quote is not closed.
func (s *statement) escaped() []string {
	s.fields()
	list := shellWords(s.verbatim, true)
	return list[min(1, len(list)):]
}

// unread returns the arguments that nothing has consumed.
func (s *statement) unread() (list []string) {
	for i := 1; i < len(s.words); i++ {
		if !s.consumed[i] {
			list = append(list, s.words[i])
		}
	}
	return list
}

// readsNoMore reports whether keepalived too stops reading the line where the converter has stopped.
func (s *statement) readsNoMore() bool {
	_, several := severalArguments[s.keyword()]
	_, none := noArguments[s.keyword()]
	if s.keyword() == "weight" {
		several = s.in != "real_server" && s.in != "virtual_server"
	}
	return none || !several && s.count() > 0 && s.consumed[1]
}

// markAll consumes s and everything in it, after a note has said what happens to the whole.
func markAll(s *statement) {
	s.done = true
	s.fields()
	for _, inner := range s.body {
		markAll(inner)
	}
}

// all returns the statements with one of the names, in the order of the file, and marks them as done.
func (s *statement) all(names ...string) (found []*statement) {
	for _, inner := range s.body {
		for _, name := range names {
			if inner.keyword() == name {
				inner.done = true
				found = append(found, inner)
			}
		}
	}
	return found
}

// last returns the last statement with one of the names, or nil.
func (s *statement) last(names ...string) *statement {
	found := s.all(names...)
	if len(found) == 0 {
		return nil
	}
	for _, earlier := range found[:len(found)-1] {
		earlier.again = found[len(found)-1]
	}
	return found[len(found)-1]
}

// has reports whether s has a statement with that name.
func (s *statement) has(name string) bool { return s.last(name) != nil }

// parser builds the statements that one of keepalived's processes sees. Like keepalived, it accepts
// any input: it skips words that it does not know, and an extra or missing brace moves the
// statements after it into another block.
type parser struct {
	lines []input
	next  int
	notes *notes
	skip  block // keywords at the top level that belong to the other process
	quiet bool  // the other process reports unknown keywords at the top level

	meant map[[2]string]string // results of nearest, by block and word
}

func (p *parser) read() (input, bool) {
	if p.next == len(p.lines) {
		return input{}, false
	}
	p.next++
	return p.lines[p.next-1], true
}

// parse returns the statements at the top level.
func (p *parser) parse(root block) *statement {
	top := &statement{words: []string{""}, consumed: []bool{true}}
	p.meant = map[[2]string]string{}
	p.block(top, root, 0)
	return top
}

// block reads the content of s until its closing brace.
func (p *parser) block(s *statement, known block, depth int) {
	opened := depth == 0
	plain := "" // the keyword before a brace, if it takes no block
	for {
		l, ok := p.read()
		if !ok {
			if depth > 0 {
				p.notes.add(Ignored, s.line, s.keyword(), "the closing brace is missing")
			}
			return
		}
		list := words(l.text)
		if len(list) == 0 {
			continue
		}
		name := list[0]
		if !opened {
			opened = true
			if name == "{" {
				continue
			}
			p.notes.add(Ignored, s.line, s.keyword(), "the opening brace is missing; keepalived reads on as if it were there")
		}
		inner, found := known[name]
		_, other := p.skip[name]
		before := plain
		plain = ""
		switch {
		case name == "}" && depth > 0:
			return
		case name == "}":
			p.report(l.line, "}", "the brace closes nothing")
		case name == "{":
			if before != "" && depth > 0 {
				p.notes.add(Ignored, l.line, before, "it takes no block, so the closing brace ends %s", s.keyword())
			}
		case found && inner == nil:
			s.body = append(s.body, newStatement(l, list, s))
			plain = name
		case found:
			child := newStatement(l, list, s)
			s.body = append(s.body, child)
			if len(inner) == 0 {
				p.values(child, known)
			} else {
				p.block(child, inner, depth+1)
			}
		case depth == 0 && other:
			p.skipBlock(l.line, known)
		default:
			p.unknown(l.line, name, s, known, depth)
		}
	}
}

// report adds a note, unless the parser for the other process adds it.
func (p *parser) report(l line, keyword, format string, args ...any) {
	if !p.quiet {
		p.notes.add(Ignored, l, keyword, format, args...)
	}
}

// values reads a list in braces, in a block with the keywords outer. It ends at the first closing brace.
func (p *parser) values(s *statement, outer block) {
	opened := p.next < len(p.lines) && p.lines[p.next].text == "{"
	if !opened {
		p.notes.add(Ignored, s.line, s.keyword(), "the opening brace is missing, so keepalived takes the next lines as values, up to a closing brace")
	}
	for first := true; ; first = false {
		l, ok := p.read()
		if !ok {
			p.notes.add(Ignored, s.line, s.keyword(), "the closing brace is missing")
			return
		}
		list := words(l.text)
		switch {
		case len(list) == 0 || first && l.text == "{":
		case l.text == "}":
			return
		case list[0] == "{" || strings.HasPrefix(list[0], "auth_") && len(list) == 2 || !opened && outer.has(list[0]):
			p.notes.add(Ignored, l.line, list[0], "a brace is missing above, so keepalived reads this line as a value of %s, and it has no effect", s.keyword())
		default:
			value := newStatement(l, list, s)
			value.listed = true
			s.body = append(s.body, value)
		}
	}
}

// skipBlock skips a block of the other process by counting braces.
func (p *parser) skipBlock(start line, root block) {
	l, ok := p.read()
	if !ok || l.text != "{" {
		if ok {
			p.next-- // there is no block
		}
		return
	}
	for depth := 1; depth > 0; {
		l, ok := p.read()
		if !ok {
			return
		}
		switch l.text {
		case "{":
			depth++
		case "}":
			depth--
		}
		name, _, _ := strings.Cut(l.text, " ")
		if _, swallowed := root[name]; swallowed && strings.HasPrefix(name, "v") {
			p.notes.add(Ignored, l.line, name, "a closing brace is missing between line %d and this line, so keepalived ignores this block", start.number)
		}
	}
}

// unknown notes a keyword that keepalived does not know in the block s.
func (p *parser) unknown(l line, name string, s *statement, known block, depth int) {
	if depth == 0 && p.quiet || p.notes.full(Ignored) {
		return
	}
	where := "here"
	if depth > 0 {
		where = "in " + s.keyword()
	}
	text := "keepalived does not know this word " + where + ", and ignores it"
	begins := p.next < len(p.lines) && p.lines[p.next].text == "{"
	if begins && depth > 0 {
		text = "keepalived does not know this word " + where + ": it ignores the word, reads the block as a part of " + s.keyword() + ", and ends " + s.keyword() + " at the closing brace"
	}
	if reason := formerKeywords[name]; reason != "" {
		text += ". " + reason
	} else if home := homeOf(name); home != "" {
		text += "; it belongs in " + home
	} else if meant := p.nearest(name, s, known); meant != "" {
		text += "; did you mean " + meant + "?"
	}
	p.notes.add(Ignored, l, name, "%s", text)
}

// formerKeywords explains keywords from old versions of keepalived and from common guides.
var formerKeywords = map[string]string{
	"nb_get_retry":             "Keepalived therefore tries once more before it removes the server. For more attempts, set retry here, or fall in the table's check",
	"lvs_id":                   "It was the name of router_id. Neither keepalived nor ipvs-ha needs it",
	"nat_mask":                 "Neither keepalived nor ipvs-ha needs it",
	"net_mask":                 "Neither keepalived nor ipvs-ha needs it",
	"lvs_sync_daemon_inteface": "Keepalived therefore does not synchronise connections; ipvs-ha does",
}

// homeOf returns the block to which a keyword belongs, if it is known in one kind of block.
func homeOf(name string) string {
	home := ""
	for _, one := range []struct {
		name  string
		block block
	}{{"global_defs", globalBlock}, {"vrrp_instance", instanceBlock}, {"virtual_server", virtualServerBlock}, {"real_server", realServerBlock}, {"url", urlBlock}} {
		if _, known := one.block[name]; known {
			if home != "" {
				return ""
			}
			home = one.name
		}
	}
	return home
}

// nearest remembers its results, because a file may repeat a mistake in every block.
func (p *parser) nearest(name string, s *statement, known block) string {
	key := [2]string{s.keyword(), name}
	if _, ok := p.meant[key]; !ok {
		p.meant[key] = nearest(strings.ToLower(name), known)
	}
	return p.meant[key]
}

// nearest returns the keyword that differs from name by at most two typos, or "".
func nearest(name string, known block) string {
	best, distance := "", 3
	for word := range known {
		if d := edits(name, strings.ToLower(word)); d < distance || d == distance && word < best {
			best, distance = word, d
		}
	}
	if distance*3 > len(name) {
		return ""
	}
	return best
}

// edits returns the number of letters to add, remove, replace or swap with the next one to turn a into
// b, or 3 if the lengths differ by more than two.
func edits(a, b string) int {
	if len(a) > 64 || max(len(a)-len(b), len(b)-len(a)) > 2 {
		return 3
	}
	before, row := make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		old := before
		before, row = row, make([]int, len(b)+1)
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(before[j]+1, row[j-1]+1, before[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], old[j-2]+1)
			}
		}
	}
	return row[len(b)]
}
