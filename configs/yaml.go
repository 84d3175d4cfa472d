package configs

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// file is a parsed YAML or JSON file. Its values are read by hand and not by
// reflection, for two reasons: operators need all mistakes at once, each with its position and its key;
// and reflection reads 1.5 as 1, and 010 as 8.
type file struct {
	name  string
	text  []byte
	lines []string   // of text, once an error has needed one
	root  *yaml.Node // nil: the file is empty
	errs  []*source.Error

	masked map[int]string // the lines that errors have quoted
	// meant has the key that each mistyped one stands for.
	meant map[string]string

	isTable bool   // not a configuration
	probe   *probe // set while the places are explored
}

// reader reads the value at path into a variable, or reports a mistake.
type reader func(f *file, path string, n *yaml.Node)

// key is the row that declares one key of a mapping. The name may be a path, "cluster.port". A row without a reader gives
// the meaning of such a section, "cluster".
type key struct {
	name string
	read reader
	// standard is the default as written in a file, or mandatory. If it is empty, the meaning gives the default.
	standard string
	secrecy  Secrecy
	// meaning is what editors and the manual show.
	meaning string
}

// mandatory is the default of a key that has none.
const mandatory = "required"

// line returns a line of the file, or "" if there is none with that number.
func (f *file) line(number int) string {
	if f.lines == nil {
		f.lines = strings.SplitN(string(f.text), "\n", min(bytes.Count(f.text, []byte("\n")), maxLines)+1)
	}
	if number < 1 || number > min(len(f.lines), maxLines) {
		return ""
	}
	return strings.TrimSuffix(f.lines[number-1], "\r")
}

// maxLines is the last line that errors quote.
const maxLines = 4_000_000

// stopped reports whether f has so many mistakes that reading on would only cost time and memory.
func (f *file) stopped() bool { return len(f.errs) > maxMistakes }

// failAt reports a mistake at n. A nil n is the whole file.
func (f *file) failAt(n *yaml.Node, path, reason string) {
	if f.stopped() {
		return
	}
	if len(f.errs) == maxMistakes {
		n, path, reason = nil, "", fmt.Sprintf("stopped after %d mistakes", maxMistakes)
	}
	e := &source.Error{File: f.name, Path: path, Reason: reason}
	if n != nil {
		e.Line, e.Column, e.Text = n.Line, n.Column, f.line(n.Line)
	}
	hidden := cause(e.Text)
	if f.probe == nil { // the masks learn the keys from probes
		f.hideSecrets(e, n)
	}
	if hidden != "" {
		e.Reason += "; the line has " + hidden
	}
	e.Path, e.Reason = shorten.Middle(e.Path, source.MaxPath), shorten.Middle(e.Reason, source.MaxReason)
	f.errs = append(f.errs, e)
}

// failf reports a mistake in the value at path. If the file does not have the path, the mistake is
// at the nearest parent.
func (f *file) failf(path, format string, args ...any) {
	if !f.stopped() {
		at, _ := f.find(path)
		f.failAt(at, path, fmt.Sprintf(format, args...))
	}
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
			if strings.EqualFold(resolve(n.Content[i]).Value, name) {
				return n.Content[i], n.Content[i+1]
			}
		}
	}
	return nil, nil
}

// resolve follows an alias.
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
	nullTag  = "!!null"
	mergeTag = "!!merge"
)

// collection reports whether n is a mapping or a list, as wanted, that can be read.
func (f *file) collection(n *yaml.Node, path string, want yaml.Kind) bool {
	count := len(n.Content)
	if want == yaml.MappingNode {
		count /= 2
	}
	switch {
	case !plain(n, want) && want == yaml.MappingNode:
		f.failAt(n, path, "want a mapping"+f.example(path)+", not "+kind(n))
	case !plain(n, want):
		f.failAt(n, path, "want a list, not "+kind(n))
	case count > maxElements:
		f.failAt(n, path, fmt.Sprintf("has %d entries, the limit for any list or mapping is %d", count, maxElements))
	default:
		return !f.stopped()
	}
	return false
}

// keys reads the mapping n, whose possible keys are given. It respells them in n as they are given.
func (f *file) keys(n *yaml.Node, path string, keys []key) {
	if !f.collection(n, path, yaml.MappingNode) {
		return
	}
	if f.probes(n) {
		f.probe.isMapping, f.probe.keys = true, slices.Clone(keys)
	}
	seen := map[string]bool{}
	for i := 0; i < len(n.Content) && !f.stopped(); i += 2 {
		at, value := n.Content[i], resolve(n.Content[i+1])
		name := strings.ToLower(resolve(at).Value)
		if name != resolve(at).Value && slices.Contains(names(keys), name) {
			at = &yaml.Node{Kind: yaml.ScalarNode, Value: name, Line: at.Line, Column: at.Column}
			n.Content[i] = at
		}
		name = resolve(at).Value
		full := joinPath(path, f.shownKey(at, value))
		if seen[name] {
			f.failAt(at, full, "duplicate key")
			continue
		}
		seen[name] = true
		if f.isTable && isNone(name, value) && takesNone(full) && slices.Contains(names(keys), name) {
			continue
		}
		if i := slices.IndexFunc(keys, func(k key) bool { return k.name == name && k.read != nil }); i >= 0 {
			f.value(at, value, full, keys[i].read)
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
		if !likeKey().MatchString(name) {
			full = joinPath(path, MaskLine(name))
		}
		f.noteTypo(name, names(keys))
		unknown := "unknown key; want one of " + strings.Join(names(keys), ", ")
		// YAML takes the part of a value after a comma for a key without a value.
		if value.Tag != nullTag {
			unknown += f.rightPlace(path, name)
		}
		switch {
		case path == "" && strings.HasPrefix(name, "x-"): // a place for anchors
		case splitPorts(n, i):
			f.failAt(at, full, "unknown key; between braces, a port list needs quotes, because a comma ends the value")
		case path == "" && value.Anchor != "":
			f.failAt(at, full, unknown+"; a key that only holds anchors must begin with x-")
		default:
			f.failAt(at, full, unknown)
		}
	}
}

// value reads the value of a key.
func (f *file) value(key, value *yaml.Node, path string, read reader) {
	if value.Tag == nullTag {
		f.failAt(key, path, "has no value; "+f.instead(path))
		return
	}
	read(f, path, value)
}

// entries reads a mapping whose keys the operator chooses. item returns the reader for the value of a
// key.
func entries(item func(name string) reader) reader {
	return func(f *file, path string, n *yaml.Node) {
		if !f.collection(n, path, yaml.MappingNode) {
			return
		}
		if f.probes(n) {
			f.probe.entry = item
		}
		seen := map[string]bool{}
		for i := 0; i < len(n.Content) && !f.stopped(); i += 2 {
			at, name := n.Content[i], resolve(n.Content[i]).Value
			value := resolve(n.Content[i+1])
			full := joinPath(path, f.shownKey(at, value))
			if seen[name] {
				f.failAt(at, full, "duplicate key")
				continue
			}
			seen[name] = true

			// A key that has slipped among the names would be refused as a mere wrong value.
			before := len(f.errs)
			f.value(at, value, full, item(name))
			if len(f.errs) > before && !f.stopped() && value.Tag != nullTag && value.Kind != yaml.MappingNode {
				f.errs[before].Reason += f.slippedKey(path, name)
			}
		}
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
		if !f.collection(n, path, yaml.SequenceNode) {
			return
		}
		if f.probes(n) {
			f.probe.list = true
		}
		for i, v := range n.Content {
			item(i)(f, path+"["+strconv.Itoa(i)+"]", resolve(v))
		}
	}
}

// mappings reads a list of mappings into to. Each element starts as a copy of fresh, and must have the
// key called required, which is read first. If that key is "address", its value may stand for the mapping.
func mappings[T any](to *[]T, fresh T, required string, keys func(*T) []key) reader {
	var v T
	own := keys(&v) // created once, because a table can have very many mappings
	read := func(f *file, path string, n *yaml.Node) {
		v = fresh
		if f.probes(n) {
			f.probe.required = required
		}
		if required == "address" && plain(n, yaml.ScalarNode) {
			key := &yaml.Node{Kind: yaml.ScalarNode, Value: required}
			n = &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{key, n}}
		}
		key, value := pair(n, required)
		if i := slices.Index(n.Content, key); i > 0 {
			copy(n.Content[2:], n.Content[:i])
			n.Content[0], n.Content[1] = key, value
		}
		f.keys(n, path, own)
		if key == nil {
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
