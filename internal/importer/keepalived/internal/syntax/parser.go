package syntax

import (
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

// parser builds the statements that one of keepalived's processes sees. Like keepalived, it accepts
// any input: it skips words that it does not know, and an extra or missing brace moves the
// statements after it into another block.
type parser struct {
	lines []input
	next  int
	notes Notes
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
func (p *parser) parse(root block) *Statement {
	top := &Statement{words: []string{""}, consumed: []bool{true}}
	p.meant = map[[2]string]string{}
	p.block(top, root, 0)
	return top
}

// block reads the content of s until its closing brace.
func (p *parser) block(s *Statement, known block, depth int) {
	opened := depth == 0
	plain := "" // the keyword before a brace, if it takes no block
	for {
		l, ok := p.read()
		if !ok {
			if depth > 0 {
				p.notes.Ignored(s.Line, s.Keyword(), "the closing brace is missing")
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
			p.notes.Ignored(s.Line, s.Keyword(), "the opening brace is missing; keepalived reads on as if it were there")
		}
		inner, found := known[name]
		_, other := p.skip[name]
		before := plain
		plain = ""
		switch {
		case name == "}" && depth > 0:
			return
		case name == "}":
			p.report(l.Line, "}", "the brace closes nothing")
		case name == "{":
			if before != "" && depth > 0 {
				p.notes.Ignored(l.Line, before, "it takes no block, so the closing brace ends %s", s.Keyword())
			}
		case found && inner == nil:
			s.Body = append(s.Body, newStatement(l, list, s))
			plain = name
		case found:
			child := newStatement(l, list, s)
			s.Body = append(s.Body, child)
			if len(inner) == 0 {
				p.values(child, known)
			} else {
				p.block(child, inner, depth+1)
			}
		case depth == 0 && other:
			p.skipBlock(l.Line, known)
		default:
			p.unknown(l.Line, name, s, known, depth)
		}
	}
}

// report adds a note, unless the parser for the other process adds it.
func (p *parser) report(l Line, keyword, format string, args ...any) {
	if !p.quiet {
		p.notes.Ignored(l, keyword, format, args...)
	}
}

// values reads a list in braces, in a block with the keywords outer. It ends at the first closing brace.
func (p *parser) values(s *Statement, outer block) {
	opened := p.next < len(p.lines) && p.lines[p.next].text == "{"
	if !opened {
		p.notes.Ignored(s.Line, s.Keyword(), "the opening brace is missing, so keepalived takes the next lines as values, up to a closing brace")
	}
	for first := true; ; first = false {
		l, ok := p.read()
		if !ok {
			p.notes.Ignored(s.Line, s.Keyword(), "the closing brace is missing")
			return
		}
		list := words(l.text)
		switch {
		case len(list) == 0 || first && l.text == "{":
		case l.text == "}":
			return
		case list[0] == "{" || strings.HasPrefix(list[0], "auth_") && len(list) == 2 || !opened && outer.has(list[0]):
			p.notes.Ignored(l.Line, list[0], "a brace is missing above, so keepalived reads this line as a value of %s, and it has no effect", s.Keyword())
		default:
			value := newStatement(l, list, s)
			value.Listed = true
			s.Body = append(s.Body, value)
		}
	}
}

// skipBlock skips a block of the other process by counting braces.
func (p *parser) skipBlock(start Line, root block) {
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
			p.notes.Ignored(l.Line, name, "a closing brace is missing between line %d and this line, so keepalived ignores this block", start.Number)
		}
	}
}

// unknown notes a keyword that keepalived does not know in the block s.
func (p *parser) unknown(l Line, name string, s *Statement, known block, depth int) {
	if depth == 0 && p.quiet || p.notes.Full() {
		return
	}
	where := "here"
	if depth > 0 {
		where = "in " + s.Keyword()
	}
	text := "keepalived does not know this word " + where + ", and ignores it"
	begins := p.next < len(p.lines) && p.lines[p.next].text == "{"
	if begins && depth > 0 {
		text = "keepalived does not know this word " + where + ": it ignores the word, reads the block as a part of " + s.Keyword() + ", and ends " + s.Keyword() + " at the closing brace"
	}
	meant := ""
	if reason := formerKeywords[name]; reason != "" {
		text += ". " + reason
	} else if home := homeOf(name); home != "" {
		text += "; it belongs in " + home
	} else if meant = p.nearest(name, s, known); meant != "" {
		text += "; did you mean " + meant + "?"
	}
	p.notes.Unknown(l, name, meant, text)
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
func (p *parser) nearest(name string, s *Statement, known block) string {
	key := [2]string{s.Keyword(), name}
	if _, ok := p.meant[key]; !ok {
		p.meant[key] = nearest(strings.ToLower(name), known)
	}
	return p.meant[key]
}

// nearest returns the keyword that differs from name by at most two typos, or "".
func nearest(name string, known block) string {
	best, distance := "", 3
	for word := range known {
		if d := typed.Edits(name, strings.ToLower(word)); d < distance || d == distance && word < best {
			best, distance = word, d
		}
	}
	if distance*3 > len(name) {
		return ""
	}
	return best
}
