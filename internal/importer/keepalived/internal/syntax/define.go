package syntax

import (
	"path"
	"strings"
)

// definition is the value of a parameter, which "$NAME=text" defines.
type definition struct {
	lines []string
	multi bool // a multi-line definition; it may only appear at the end of a line
}

type definitions map[string]*definition

// standard returns the parameters that keepalived itself defines.
func standard(id string) definitions {
	one := func(text string) *definition { return &definition{lines: []string{text}} }
	return definitions{"_INSTANCE": one(id), "_HASH": one("#"), "_BANG": one("!")}
}

// define handles "$NAME=text". It returns false for other lines.
func (r *reader) define(l input) bool {
	rest, ok := strings.CutPrefix(l.text, "$")
	if !ok {
		return false
	}
	name, value, ok := strings.Cut(rest, "=")
	if !ok || nameLength(name) != len(name) || name == "" {
		return false
	}
	d := &definition{}
	r.defined[name] = d
	value = strings.TrimLeft(value, " \t")
	if strings.HasSuffix(value, `\`) {
		d.multi = true
		r.defining = d
	}
	d.add(value)
	return true
}

// extend adds a line to a definition. It returns false after the last one.
func (d *definition) extend(text string) bool {
	d.add(text)
	return strings.HasSuffix(text, `\`)
}

func (d *definition) add(text string) {
	text, continued := strings.CutSuffix(text, `\`)
	text = strings.TrimRight(text, " \t")
	if text != "" || !continued && !d.multi {
		d.lines = append(d.lines, text)
	}
}

// nameLength returns the length of the parameter's name at the start of text.
func nameLength(text string) int {
	for i := range len(text) {
		c := text[i]
		letter := c == '_' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
		if !letter && (i == 0 || c < '0' || c > '9') {
			return i
		}
	}
	return len(text)
}

// maxReplacements is the largest number of parameters that are replaced in a line. Definitions may
// refer to themselves.
const maxReplacements = 1000

// substitute replaces $NAME and ${NAME} in l. Lines after the first of a definition are read next.
func (r *reader) substitute(l *input) {
	changed := false
	for at, count := 0, 0; at < len(l.text); {
		next := strings.IndexByte(l.text[at:], '$')
		if next < 0 {
			break
		}
		at += next
		length, value := r.find(l.Line, l.text[at+1:])
		if value == nil {
			at++
			continue
		}
		text := ""
		if len(value) > 0 {
			text = value[0]
		}
		r.steps++
		if count++; count > maxReplacements || len(l.text)+len(text) > maxLine {
			r.notes.Omit(l.Line, "$", "the line is left out, because it is too long after its parameters are replaced; does one refer to itself?")
			l.text = ""
			return
		}
		l.text = l.text[:at] + text + l.text[at+1+length:]
		if len(value) > 1 {
			r.sources = append(r.sources, &lines{at: *l, list: value[1:]})
		}
		changed = true
		r.bytes += len(text)
		if strings.HasPrefix(strings.TrimLeft(text, " \t"), "~") {
			break
		}
	}
	if changed {
		l.text, _ = splitComment(l.text)
	}
}

// find returns the value of the parameter at the start of text, and the length of its name with
// braces. It returns nil if text has no parameter that is defined.
func (r *reader) find(l Line, text string) (int, []string) {
	inner, braces := strings.CutPrefix(text, "{")
	n := nameLength(inner)
	if n == 0 {
		return 0, nil
	}
	name, rest := inner[:n], inner[n:]
	length := n
	if braces {
		end := strings.IndexByte(rest, '}')
		if end < 0 {
			return 0, nil
		}
		if argument := strings.TrimSpace(rest[:end]); argument != "" || name == "_RANDOM" || name == "_PWD" {
			return n + end + 2, r.special(l, name, argument)
		}
		length = n + end + 2
		rest = rest[end+1:]
	} else if rest != "" && !strings.ContainsAny(rest[:1], " \t,)") {
		return 0, nil
	}
	d := r.defined[name]
	if d == nil || d.multi && rest != "" {
		return 0, nil
	}
	if len(d.lines) == 0 {
		return length, []string{""}
	}
	return length, d.lines
}

// special returns the value of a parameter that depends on the host.
func (r *reader) special(l Line, name, argument string) []string {
	switch name {
	case "_ENV":
		r.notes.Omit(l, "${_ENV "+argument+"}", "the environment of keepalived is not known here; write the value into the file, and import the file again")
		return []string{""}
	case "_RANDOM":
		first, _, _ := strings.Cut(argument, " ")
		r.notes.Differs(l, "${_RANDOM}", "keepalived takes a random number here; the import takes the lowest")
		if first == "" {
			first = "0"
		}
		return []string{first}
	case "_PWD":
		return []string{path.Dir(l.File)}
	}
	return nil
}
