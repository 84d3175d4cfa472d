package configs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
)

// parse parses the YAML or JSON in data, and resolves its merge keys. name is the file's name in errors. For a
// table, sum holds the counts of its other files, and gets those of this one. It is nil for a configuration.
func parse(name string, data []byte, sum *tally) (*file, error) {
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, &source.Error{File: name, Reason: err.Error()}
	}

	f := &file{name: name, text: text, isTable: sum != nil}
	if f.survey(sum); len(f.errs) == 0 {
		f.readSyntax()
	}
	if other := f.otherKind(); other != "" {
		return nil, &source.Error{File: name, Reason: other}
	}
	if len(f.errs) == 0 && f.root != nil {
		f.expand(sum)
	}
	if err := source.Join(f.errs); err != nil {
		return nil, err
	}
	return f, nil
}

// version12 matches the directive of YAML 1.2. The parser refuses it, although values are read as text,
// which is the same in both versions.
var version12 = lazy.MustCompile(`\A(\s*[#%].*\n)*\s*%YAML[ \t]+1\.2`)

// readSyntax sets f.root.
func (f *file) readSyntax() {
	text := f.text
	if json.Valid(text) && utf8.Valid(text) {
		f.root = jsonNodes(text)
		return
	}
	if at := version12().FindIndex(text); at != nil {
		text = slices.Concat(text[:at[1]-1], []byte("1"), text[at[1]:])
	}
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var doc yaml.Node
		if err := decoder.Decode(&doc); err == io.EOF {
			return
		} else if err != nil {
			f.failSyntax(err)
			return
		}
		body := doc.Content[0]
		switch {
		case body.Tag == nullTag && body.Value == "": // an empty document
		case f.root != nil:
			f.failAt(body, "", "a second document; a file has only one")
			return
		default:
			f.root = body
		}
	}
}

var jsonObject = lazy.MustCompile(`\A\s*\{\s*"`)

// failSyntax reports an error of the YAML parser.
func (f *file) failSyntax(err error) {
	var e *yaml.LoadError
	if !errors.As(err, &e) {
		f.failAt(nil, "", strings.TrimPrefix(err.Error(), "yaml: "))
		return
	}
	var broken *json.SyntaxError
	if strings.Contains(e.Message, "escape") && jsonObject().Match(f.text) && errors.As(json.Unmarshal(f.text, new(any)), &broken) {
		f.failAt(f.position(int(broken.Offset)-1), "", broken.Error()) // the escape may be valid, and the mistake elsewhere
		return
	}
	at, reason := &yaml.Node{Line: e.Mark.Line, Column: e.Mark.Column}, e.Message
	if at.Line == 0 { // an octet that is not text, found before the file is split into lines
		if at = f.position(e.Mark.Index); !utf8.Valid(f.text) {
			reason += "; save the file as UTF-8"
		}
	}
	if e.ContextMsg != "" {
		reason += " " + e.ContextMsg
		switch end := bytes.Count(bytes.TrimRight(f.text, " \t\r\n"), []byte("\n")) + 1; {
		case at.Line > end: // the end is missing: report the beginning
			at.Line, at.Column = e.ContextMark.Line, e.ContextMark.Column
		case at.Line != e.ContextMark.Line:
			reason += fmt.Sprintf(" that begins in line %d", e.ContextMark.Line)
		}
	}
	line := f.line(at.Line)
	before, after := cutAt(line, at.Column)
	switch {
	case strings.HasPrefix(after, "\t") || strings.Contains(line[:len(line)-len(strings.TrimLeft(line, " \t"))], "\t") && !strings.Contains(reason, "flow"):
		reason = "the line is indented with a tab, which YAML does not allow; use spaces"
	case bracketsBefore().MatchString(before[max(0, len(before)-64):]) || bracketsAfter().MatchString(after):
		reason += "; " + quotesHint
	case cause(line) != "":
	case cause(f.line(at.Line-1)) != "": // the parser often notices it one line later
		reason += "; the line above has " + cause(f.line(at.Line-1))
	default:
		for n := at.Line - 2; n > max(at.Line-causeReach, 0); n-- {
			if hidden := cause(f.line(n)); hidden != "" {
				reason += fmt.Sprintf("; line %d has %s", n, hidden)
				break
			}
		}
	}
	f.failAt(at, "", reason)
}

// causeReach is the number of lines above a syntax error in which its cause is sought.
const causeReach = 100

// cutAt splits line before a column.
func cutAt(line string, column int) (before, after string) {
	for i := range line {
		if column--; column <= 0 {
			return line[:i], line[i:]
		}
	}
	return line, ""
}

// position returns a node at a byte of the file.
func (f *file) position(offset int) *yaml.Node {
	before := f.text[:min(max(offset, 0), len(f.text))]
	return &yaml.Node{
		Line:   bytes.Count(before, []byte("\n")) + 1,
		Column: utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:]) + 1,
	}
}

// An IPv6 address in brackets just before or after a syntax error. Without quotes, YAML reads the
// brackets as a list.
var (
	bracketsBefore = lazy.MustCompile(`\[[0-9A-Fa-f.]*:[0-9A-Fa-f.:]*\]$`)
	bracketsAfter  = lazy.MustCompile(`^\[[0-9A-Fa-f.]*:[0-9A-Fa-f.:]*\]`)
)

const quotesHint = "put quotes around an [IPv6]:PORT"
