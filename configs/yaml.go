package configs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// file is a parsed YAML file; JSON is a subset of YAML. Its values are read by hand and not by
// reflection, for two reasons: operators need all mistakes at once, each with its position and its key;
// and reflection reads 1.5 as 1, and 010 as 8.
type file struct {
	name  string
	lines []string
	root  *yaml.Node // nil: the file is empty
	errs  []*source.Error

	isTable bool // not a configuration
}

// reader reads the value at path into a variable, or reports a mistake.
type reader func(f *file, path string, n *yaml.Node)

// key is one key of a mapping. The name may be a path, "cluster.port".
type key struct {
	name     string
	read     reader
	standard string // the default, as written in a file; only for documentation
	meaning  string // only for documentation
}

// parse parses the YAML in data. name is the file's name in errors.
func parse(name string, data []byte) (*file, error) {
	f := &file{name: name, lines: strings.Split(string(data), "\n")}
	for decoder := yaml.NewDecoder(bytes.NewReader(data)); ; {
		var doc yaml.Node
		if err := decoder.Decode(&doc); err == io.EOF {
			return f, nil
		} else if err != nil {
			f.failSyntax(data, err)
			return nil, source.Join(f.errs)
		}
		body := doc.Content[0]
		switch {
		case body.Tag == nullTag && body.Value == "": // an empty document
		case f.root != nil:
			f.failAt(body, "", "a second document; a file has only one")
			return nil, source.Join(f.errs)
		default:
			f.root = body
		}
	}
}

// failSyntax reports a syntax error.
func (f *file) failSyntax(data []byte, err error) {
	var e *yaml.LoadError
	if !errors.As(err, &e) {
		f.failAt(nil, "", strings.TrimPrefix(err.Error(), "yaml: "))
		return
	}
	at, reason := e.Mark, e.Message
	if at.Line == 0 { // an octet that is not text, found before the file is split into lines
		before := data[:min(at.Index, len(data))]
		at.Line = bytes.Count(before, []byte("\n")) + 1
		at.Column = utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:]) + 1
	}
	if e.ContextMsg != "" {
		reason += " " + e.ContextMsg
		switch end := bytes.Count(bytes.TrimSpace(data), []byte("\n")) + 1; {
		case at.Line > end: // the end is missing: report the beginning
			at = e.ContextMark
		case at.Line != e.ContextMark.Line:
			reason += fmt.Sprintf(" that begins in line %d", e.ContextMark.Line)
		}
	}
	if i := at.Line - 1; i >= 0 && i < len(f.lines) {
		line := []rune(f.lines[i])
		column := min(max(at.Column-1, 0), len(line))
		if bracketsBefore.MatchString(string(line[:column])) || bracketsAfter.MatchString(string(line[column:])) {
			reason += "; " + quotesHint
		}
	}
	f.failAt(&yaml.Node{Line: at.Line, Column: at.Column}, "", reason)
}

// An IPv6 address in brackets just before or after a syntax error. Without quotes, YAML reads the
// brackets as a list.
var (
	bracketsBefore = regexp.MustCompile(`\[[0-9A-Fa-f.]*:[0-9A-Fa-f.:]*\]$`)
	bracketsAfter  = regexp.MustCompile(`^\[[0-9A-Fa-f.]*:[0-9A-Fa-f.:]*\]`)
)

const quotesHint = "put quotes around an [IPv6]:PORT"

// failAt reports a mistake at n. A nil n is the whole file.
func (f *file) failAt(n *yaml.Node, path, reason string) {
	e := &source.Error{File: f.name, Path: path, Reason: reason}
	if n != nil {
		e.Line, e.Column = n.Line, n.Column
		if i := e.Line - 1; i >= 0 && i < len(f.lines) {
			e.Text = strings.TrimSuffix(f.lines[i], "\r")
		}
	}
	if !f.isTable {
		f.hideURLs(e)
		hidePassword(e)
	}
	f.errs = append(f.errs, e)
}

// failf reports a mistake in the value at path. If the file does not have the path, the mistake is
// at the nearest parent.
func (f *file) failf(path, format string, args ...any) {
	at, _ := f.find(path)
	f.failAt(at, path, fmt.Sprintf(format, args...))
}

// has reports whether the file has path.
func (f *file) has(path string) bool {
	_, ok := f.find(path)
	return ok
}

// find returns the position of path, or of its nearest parent in the file when ok is false. The position is
// the value if that is a scalar or an element of a list, and otherwise the key. It is nil for the
// whole file.
func (f *file) find(path string) (at *yaml.Node, ok bool) {
	n := f.root
	for path = strings.TrimPrefix(path, "."); path != ""; path = strings.TrimPrefix(path, ".") {
		if n == nil {
			return at, false
		}
		if number, rest, isIndex := strings.Cut(strings.TrimPrefix(path, "["), "]"); isIndex && path[0] == '[' {
			i, err := strconv.Atoi(number)
			if err != nil || n.Kind != yaml.SequenceNode || i >= len(n.Content) {
				return at, false
			}
			n, path = resolve(n.Content[i]), rest
			at = n
			continue
		}
		key, value, rest := first(n, path)
		if key == nil {
			return at, false
		}
		path = rest
		if n, at = resolve(value), key; n.Kind == yaml.ScalarNode && n.Tag != nullTag {
			at = n
		}
	}
	return at, true
}

// first returns the key of the mapping n with which path begins, its value, and the rest of path. The
// longest key wins, because operators choose the names of checks, and these may contain dots. key is nil
// when n has no such key.
func first(n *yaml.Node, path string) (key, value *yaml.Node, rest string) {
	if n.Kind != yaml.MappingNode {
		return nil, nil, ""
	}
	longest := -1
	for i := 0; i < len(n.Content); i += 2 {
		name := resolve(n.Content[i]).Value
		after, found := strings.CutPrefix(path, name)
		if found && len(name) > longest && (after == "" || after[0] == '.' || after[0] == '[') {
			key, value, rest, longest = n.Content[i], n.Content[i+1], after, len(name)
		}
	}
	return key, value, rest
}

// pair returns the key called name of the mapping n, and its value. Both are nil when n has no such
// key.
func pair(n *yaml.Node, name string) (key, value *yaml.Node) {
	if n.Kind == yaml.MappingNode {
		for i := 0; i < len(n.Content); i += 2 {
			if resolve(n.Content[i]).Value == name {
				return n.Content[i], n.Content[i+1]
			}
		}
	}
	return nil, nil
}

// resolve follows an alias. An alias that contains itself is harmless: readers go no deeper than the
// keys that they know.
func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// plain reports whether n is of that kind and has no explicit tag.
func plain(n *yaml.Node, kind yaml.Kind) bool {
	return n.Kind == kind && n.Style&yaml.TaggedStyle == 0 && n.Tag != nullTag
}

// Tags that the parser gives to values without an explicit tag.
const (
	nullTag = "!!null"
	boolTag = "!!bool"
)

// keys reads the mapping n, whose possible keys are given.
func (f *file) keys(n *yaml.Node, path string, keys []key) {
	if !plain(n, yaml.MappingNode) {
		f.failAt(n, path, "want a mapping"+f.example(path)+", not "+kind(n))
		return
	}
	seen := map[string]bool{}
	for i := 0; i < len(n.Content); i += 2 {
		at, value := n.Content[i], resolve(n.Content[i+1])
		name := resolve(at).Value
		full := joinPath(path, name)
		if seen[name] {
			f.failAt(at, full, "duplicate key")
			continue
		}
		seen[name] = true
		if i := slices.IndexFunc(keys, func(k key) bool { return k.name == name }); i >= 0 {
			if value.Tag == nullTag {
				f.failAt(at, full, "has no value; "+f.instead(full))
				continue
			}
			keys[i].read(f, full, value)
			continue
		}
		if inner := below(name, keys); len(inner) > 0 {
			before := len(f.errs)
			f.keys(value, full, inner)
			if name == "persistence" && len(f.errs) == before {
				if key, _ := pair(value, "timeout"); key == nil { // without a timeout there is no persistence
					f.failAt(at, full, "needs timeout, such as "+examples[f.anywhere(full)])
				}
			}
			continue
		}
		f.failAt(at, full, "unknown key; want one of "+strings.Join(names(keys), ", "))
	}
}

// entries reads a mapping whose keys the operator chooses. item returns the reader for the value of a
// key.
func entries(item func(name string) reader) reader {
	return func(f *file, path string, n *yaml.Node) {
		var keys []key
		for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
			name := resolve(n.Content[i]).Value
			keys = append(keys, key{name: name, read: item(name)})
		}
		f.keys(n, path, keys)
	}
}

// below returns the keys within the mapping called name, with names relative to it.
func below(name string, keys []key) []key {
	var inner []key
	for _, k := range keys {
		if rest, ok := strings.CutPrefix(k.name, name+"."); ok {
			k.name = rest
			inner = append(inner, k)
		}
	}
	return inner
}

// names returns the first part of each key's name.
func names(keys []key) []string {
	var all []string
	for _, k := range keys {
		first, _, _ := strings.Cut(k.name, ".")
		if !slices.Contains(all, first) {
			all = append(all, first)
		}
	}
	return all
}

// list reads a list. item returns the reader for element i.
func list(item func(i int) reader) reader {
	return func(f *file, path string, n *yaml.Node) {
		if !plain(n, yaml.SequenceNode) {
			f.failAt(n, path, "want a list, not "+kind(n))
			return
		}
		for i, v := range n.Content {
			item(i)(f, path+"["+strconv.Itoa(i)+"]", resolve(v))
		}
	}
}

// mappings reads a list of mappings into to. Each element starts as a copy of fresh, and must have the
// key called required.
func mappings[T any](to *[]T, fresh T, required string, keys func(*T) []key) reader {
	var v T
	own := keys(&v) // created once, because a table can have very many mappings
	read := func(f *file, path string, n *yaml.Node) {
		v = fresh
		f.keys(n, path, own)
		if key, _ := pair(n, required); key == nil {
			f.failAt(n, joinPath(path, required), "is missing")
		}
		*to = append(*to, v)
	}
	return list(func(int) reader { return read })
}

// addFieldErrors reports the broken rules in err, each at its position in the file.
func (f *file) addFieldErrors(prefix string, err error) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, e := range joined.Unwrap() {
			f.addFieldErrors(prefix, e)
		}
		return
	}
	var field *ipvs.FieldError
	switch {
	case err == nil:
	case errors.As(err, &field):
		f.failf(joinPath(prefix, field.Path), "%s", field.Reason)
	default:
		f.failf(prefix, "%s", err)
	}
}

func joinPath(a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + "." + b
}
