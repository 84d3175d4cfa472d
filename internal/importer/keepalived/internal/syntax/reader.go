package syntax

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
)

// Limits of a configuration.
const (
	MaxBytes    = 32 << 20  // of all files, and of what definitions expand to
	maxSteps    = 1_000_000 // lines and replaced parameters, after definitions are expanded
	maxWords    = 3_000_000
	maxLine     = 1023   // keepalived ignores longer lines
	maxIncludes = 64     // open files at once
	maxSources  = 1000   // open files, definitions and repetitions at once
	maxFiles    = 50_000 // times that a file is included
)

// noBreakSpace gets into configurations that are copied from web pages.
const noBreakSpace = "\u00a0"

// A Line is a place in the configuration.
type Line struct {
	File    string
	Number  int    // from 1
	Written string // as in the file
	comment string // before the line and at its end
	Order   int    // of reading, across files
}

// input is a line with its text, after comments are removed and definitions are replaced. A brace that
// is not in quotes is always a line of its own.
type input struct {
	Line
	text string
}

// reader reads lines the way keepalived does.
type reader struct {
	files includes
	id    string // for lines with @ID
	notes Notes
	ids   []string // of lines with @ID, without duplicates

	sources  []*lines    // open files, and expansions within them
	rest     input       // of a line with a brace
	defined  definitions // by name
	defining *definition // receives the next lines
	comment  []string    // lines of a comment before the next line
	bytes    int
	steps    int
	included int
	err      error // ends the reading
}

// lines is a source of lines.
type lines struct {
	file   string      // of a file
	text   string      // of a file: the unread remainder
	number int         // of a file: lines read
	list   []string    // of a definition: unread lines
	repeat *repetition // instead of both
	names  []string    // of an include line: unread files
	at     input       // the line that a definition, a repetition or included files replace
}

// open continues with a file. It reads what an editor has made unreadable for keepalived, and says so.
// The error is that of textfile.Decode.
func (r *reader) open(name string, data []byte) error {
	if r.bytes += len(data); r.bytes > MaxBytes {
		return nil // all reports it
	}

	text, err := textfile.Decode(data)
	if err != nil {
		return err
	}
	if !bytes.Equal(text, data) {
		r.notes.Differs(Line{File: name, Number: 1}, "", "keepalived misreads this file, because it has a byte order mark or is in UTF-16; the import reads it as it was meant")
	}
	r.sources = append(r.sources, &lines{file: name, text: string(text)})
	return nil
}

// all returns the whole configuration.
func (r *reader) all() ([]input, error) {
	var all []input
	if len(r.sources) > 0 {
		text := r.sources[0].text
		all = make([]input, 0, min(1+strings.Count(text, "\n")+2*strings.Count(text, "{"), maxSteps+1))
	}
	count := 0 // of words
	for {
		switch {
		case r.err != nil:
			return nil, r.err
		case len(r.sources) > maxSources:
			return nil, fmt.Errorf("definitions and repetitions are nested more than %d deep; does a parameter refer to itself?", maxSources)
		case r.bytes > MaxBytes:
			return nil, errors.New("the configuration is larger than the limit of 32 MiB, with its included files and expanded definitions")
		case count > maxWords:
			return nil, fmt.Errorf("the configuration has more than %d words", maxWords)
		case r.steps > maxSteps:
			return nil, fmt.Errorf("the configuration has more than %d lines and parameters after its definitions are expanded", maxSteps)
		}
		l, ok := r.next()
		if !ok {
			return all, nil
		}
		if l.text != "" {
			if len(all) == cap(all) { // append grows in smaller steps, which leaves more garbage
				all = slices.Grow(all, min(len(all), maxSteps+1-len(all)))
			}
			all = append(all, l)
			count += strings.Count(l.text, `"`) / 2
			for range strings.FieldsSeq(l.text) {
				count++
			}
		}
	}
}

// next returns the next line, which may be empty, and false at the end.
func (r *reader) next() (input, bool) {
	r.steps++
	var l input
	fresh := r.rest.text == ""
	if !fresh {
		l, r.rest = r.rest, input{}
	} else {
		var ok bool
		if l, ok = r.raw(); !ok {
			return input{}, len(r.sources) > 0
		}
	}
	if r.defining != nil {
		if !r.defining.extend(l.text) {
			r.defining = nil
		}
		return input{}, true
	}
	if !r.condition(&l) || r.define(l) || r.startRepetition(l) {
		return input{}, true
	}
	if !strings.HasPrefix(l.text, "~") {
		r.substitute(&l)
	}
	if fresh {
		r.noteTemplate(l)
	}
	if pattern, ok := includedPattern(l.text); ok {
		r.include(l.Line, pattern)
		return input{}, true
	}
	return r.splitBrace(l), true
}

// raw returns the next line of the innermost source. It returns false when there is none, or when
// the source has ended.
func (r *reader) raw() (input, bool) {
	if len(r.sources) == 0 {
		return input{}, false
	}
	top := r.sources[len(r.sources)-1]
	if len(top.names) > 0 {
		r.openNext(top)
		return input{}, false
	}
	if top.repeat != nil {
		text, more := top.repeat.step(r.defined)
		if !more {
			r.sources = r.sources[:len(r.sources)-1]
		}
		l := top.at
		l.text = text
		r.bytes += len(text)
		return l, true
	}
	if len(top.list) > 0 {
		l := top.at
		l.text, top.list = top.list[0], top.list[1:]
		r.bytes += len(l.text)
		return l, true
	}
	if top.text == "" {
		r.sources = r.sources[:len(r.sources)-1]
		return input{}, false
	}
	text, rest, _ := strings.Cut(top.text, "\n")
	top.text = rest
	top.number++
	text = strings.TrimRight(text, "\r")
	l := input{Line: Line{File: top.file, Number: top.number, Written: strings.TrimSpace(text), Order: r.steps}}
	if strings.Contains(text, noBreakSpace) {
		r.notes.Ignored(l.Line, "", "keepalived reads a no-break space as a letter, and ignores the line; the import reads it as a space")
		text = strings.ReplaceAll(text, noBreakSpace, " ")
	}
	switch {
	case text == "":
		r.defining, r.comment = nil, nil // an empty line ends a definition
	case len(text) > maxLine:
		r.notes.Ignored(l.Line, "", "keepalived ignores this line, because it has more than %d bytes", maxLine)
	default:
		var comment string
		l.text, comment = splitComment(text)
		if char := source.Hidden(l.text); char != "" && !strings.ContainsAny(l.text, `"'`) {
			r.notes.Ignored(l.Line, "", "keepalived does not read this line as it looks, because it has %s", char)
		}
		if comment != "" {
			r.comment = append(r.comment, comment)
		}
		if l.text != "" {
			l.comment, r.comment = strings.Join(r.comment, "\n"), nil
		}
	}
	return l, l.text != ""
}

// condition handles "@ID text" and "@^ID text". It returns false if the line does not apply.
func (r *reader) condition(l *input) bool {
	rest, ok := strings.CutPrefix(l.text, "@")
	if !ok {
		return true
	}
	rest, reverse := strings.CutPrefix(rest, "^")
	at := strings.IndexAny(rest, " \t")
	if at < 0 {
		return false
	}
	id := rest[:at]
	r.addID(id)
	l.text = strings.TrimLeft(rest[at:], " \t")
	return (r.id != "" && id == r.id) != reverse
}

const maxIDs = 32

func (r *reader) addID(id string) {
	for _, known := range r.ids {
		if id == known {
			return
		}
	}
	if len(r.ids) < maxIDs {
		r.ids = append(r.ids, id)
	}
}

// splitBrace returns the part of l before its first brace, or the brace itself, and keeps the rest
// for the next line.
func (r *reader) splitBrace(l input) input {
	at := findBrace(l.text)
	if at < 0 {
		return l
	}
	if at == 0 {
		at = 1
	}
	if rest := strings.Trim(l.text[at:], " \t"); rest != "" {
		r.rest = l
		r.rest.text, r.rest.comment = rest, ""
	}
	l.text = strings.TrimRight(l.text[:at], " \t")
	return l
}

// findBrace returns the index of the first brace outside of double quotes, or -1.
func findBrace(text string) int {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '{', '}':
			return i
		case '"':
			end := strings.IndexByte(text[i+1:], '"')
			if end < 0 {
				return -1
			}
			i += end + 1
		}
	}
	return -1
}

// splitComment splits off the comment, which begins with # or ! outside of double quotes, and removes
// the spaces around the text. It keeps a backslash at the end, which continues a definition.
func splitComment(text string) (plain, comment string) {
	text = strings.Trim(text, " \t")
	var b strings.Builder
	quoted := false
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch {
		case c == '"':
			quoted = !quoted
		case c == '\\' && i+1 == len(text):
			return strings.TrimRight(b.String(), " \t") + `\`, ""
		case c == '\\':
			if next := text[i+1]; quoted || next != '#' && next != '!' {
				b.WriteByte(c)
			}
			i++
			c = text[i]
		case !quoted && (c == '#' || c == '!'):
			return strings.TrimRight(b.String(), " \t"), text[i:]
		}
		b.WriteByte(c)
	}
	return strings.TrimRight(b.String(), " \t"), ""
}
