package configs

import (
	"bytes"
	"fmt"
	"iter"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Limits of a file. A value is a key, a scalar, a list or a mapping. The largest valid table stays below them.
const (
	maxTableValues   = 8_000_000
	maxSettingValues = 500_000          // of a configuration, and of a table's settings
	maxElements      = ipvs.MaxServices // of one list or mapping
	maxMistakes      = 1000             // reading stops there
)

// A tally counts the objects of a table.
type tally struct{ services, destinations int }

// excess returns the limit that t exceeds, or "".
func (t tally) excess() string {
	switch {
	case t.services > ipvs.MaxServices:
		return fmt.Sprintf("too many services, the limit is %d", ipvs.MaxServices)
	case t.destinations > ipvs.MaxDestinations:
		return fmt.Sprintf("too many destinations, the limit for all services is %d", ipvs.MaxDestinations)
	}
	return ""
}

// survey refuses a file that is past a limit before it is parsed, because nodes take up to a hundred times
// the memory of their text. It only counts words, and may miss some: expand counts exactly.
func (f *file) survey(sum *tally) {
	var t tally
	if f.isTable {
		t = *sum
	}
	var values, settings, servers, sinceKey int
	for w := range tokens(f.text) {
		if values++; w.isKey {
			sinceKey = 0
		} else if f.text[w.offset] != '[' {
			sinceKey++
		}
		is := func(key string) bool { return w.isKey && bytes.EqualFold(w.text, []byte(key)) }
		switch {
		case !f.isTable, w.section == "vips", w.section == "groups", w.section == "checks", w.section == "sync", w.section == "timeouts":
			settings++
		case w.section != "services":
		case is("service"):
			t.services++
		case is("destinations"):
			servers = 0
		case is("address"), w.isElement && isServer(w.text):
			t.destinations++
			servers++
		}
		reason := t.excess()
		switch {
		case servers > ipvs.MaxServiceDestinations:
			reason = fmt.Sprintf("too many destinations, the limit for one service is %d", ipvs.MaxServiceDestinations)
		case sinceKey > 3*maxElements: // an element has one or two tokens
			reason = fmt.Sprintf("too many entries, the limit for any list or mapping is %d", maxElements)
		case settings > maxSettingValues:
			reason = fmt.Sprintf("too many keys and values, the limit for settings is %d", maxSettingValues)
		case values > maxTableValues:
			reason = fmt.Sprintf("too many keys and values, the limit is %d", maxTableValues)
		}
		if reason != "" {
			f.failAt(f.position(w.offset), "", reason)
			return
		}
	}
}

// isServer reports whether text is an address, with or without a port.
func isServer(text []byte) bool {
	if len(text) > 64 || !bytes.ContainsAny(text, ".:") {
		return false
	}
	_, err := typed.Server(string(text), 0)
	return err == nil
}

// A token is a scalar, or the beginning of a mapping, a list or an element of a list.
type token struct {
	text             []byte // without quotes
	offset           int
	section          string // the key of the top level above it; "" if unknown
	isKey, isElement bool
}

// tokens returns the tokens of YAML or JSON, approximately: it takes the lines of a block scalar for YAML.
func tokens(text []byte) iter.Seq[token] {
	blank := func(i int) bool { return i >= len(text) || text[i] <= ' ' }
	return func(yield func(token) bool) {
		var section string
		var depth int
		var braced, keyed, element bool // the top level is in braces; a key was seen; an element of a list follows
		for i := 0; i < len(text); i++ {
			w, c := token{offset: i}, text[i]
			switch {
			case c <= ' ':
				continue
			case c == '#':
				for i+1 < len(text) && text[i+1] != '\n' {
					i++
				}
				continue
			case c == '&' || c == '!':
				for !blank(i + 1) {
					i++
				}
				continue
			case c == ',' || c == ':':
				if element = c == ','; element && braced && depth == 1 {
					section = ""
				}
				continue
			case c == '}' || c == ']':
				depth = max(depth-1, 0)
				continue
			case c == '{' || c == '[':
				braced = braced || !keyed && c == '{'
				depth, element = depth+1, c == '['
			case c == '-' && blank(i+1):
				element = true
			default:
				end := i + 1
				if c == '"' || c == '\'' {
					end = i + quotedLength(text[i:])
					w.text = text[i+1 : max(end-1, i+1)]
				} else {
					for end < len(text) && text[end] != '\n' && (text[end] != ':' || !blank(end+1)) && (text[end] != '#' || !blank(end-1)) &&
						(depth == 0 || strings.IndexByte(",[]{}", text[end]) < 0) {
						end++
					}
					w.text = text[i:end]
				}
				w.isKey = bytes.HasPrefix(bytes.TrimLeft(text[end:], " "), []byte(":"))
				w.isElement, element, keyed = element && !w.isKey, false, keyed || w.isKey
				if !braced && (i == 0 || text[i-1] == '\n') {
					section, depth = strings.ToLower(string(w.text)), 0
				} else if braced && depth == 1 && w.isKey {
					section = strings.ToLower(string(w.text))
				}
				i = end - 1
			}
			if w.section = section; !yield(w) {
				return
			}
		}
	}
}

// quotedLength returns the length of the quoted string with which text begins, or of the line if the
// string does not end there.
func quotedLength(text []byte) int {
	for i := 1; i < len(text); i++ {
		switch {
		case text[i] == '\n':
			return i
		case text[i] == text[0]:
			return i + 1
		case text[i] == '\\' && text[0] == '"':
			i++
		}
	}
	return len(text)
}
