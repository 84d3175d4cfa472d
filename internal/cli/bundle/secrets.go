package bundle

import (
	"fmt"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
)

const (
	withheld  = "(withheld)"
	minSecret = 4 // bytes; a shorter value is withheld in its place, but not searched for in texts
)

// A document is the configuration or the table. The rows of their keys say what a report may show.
type document struct {
	secrecy func(path ...any) configs.Secrecy
	// unchecked means that the agent may have refused it, so that a value can be anything.
	unchecked bool
}

var (
	configFile  = document{secrecy: configs.ConfigSecrecy, unchecked: true}
	storedTable = document{secrecy: configs.TableSecrecy}
)

// secrets holds the values that a report withholds.
type secrets struct {
	values   map[string]bool
	replacer *strings.Replacer // nil: not built for all values
}

// add withholds a value, and the parts of it that a message may quote.
func (s *secrets) add(value string) {
	parts := append([]string{value}, strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(" \t\r\n=&?", r) })...)
	if u, err := url.Parse(value); err == nil && u.Host != "" {
		password, _ := u.User.Password()
		parts = []string{value, u.Path, u.EscapedPath(), u.RawQuery, u.User.Username(), password}
	}
	for i, part := range parts {
		// A plain word among several is no secret by itself, and texts need it.
		if i == 0 || strings.Trim(part, "-abcdefghijklmnopqrstuvwxyz") != "" || len(part) > 3*minSecret {
			s.addWhole(part)
		}
	}
}

// addFile withholds each line of a file.
func (s *secrets) addFile(path string) {
	content, _ := read(strings.TrimSpace(path)) // the agent cannot have quoted a file that does not exist
	for line := range strings.Lines(content) {
		s.add(strings.TrimSpace(line))
	}
}

// allow returns the tree at that path of doc with only the values that a report may show.
func (s *secrets) allow(doc document, v any, path ...any) any {
	switch v := v.(type) {
	case nil, bool:
		return v
	case map[any]any:
		plain := map[string]any{}
		for key, value := range v {
			plain[fmt.Sprint(key)] = value
		}
		return s.allow(doc, plain, path...)
	case map[string]any:
		out := map[string]any{}
		for key, value := range v {
			out[key] = s.allow(doc, value, append(path, key)...)
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i, value := range v {
			out[i] = s.allow(doc, value, append(path, i)...)
		}
		return out
	}
	return s.allowValue(doc, v, path)
}

func (s *secrets) allowValue(doc document, v any, path []any) any {
	text := fmt.Sprint(v)
	secrecy := doc.secrecy(path...)

	if secrecy == configs.SecretFile && configs.NamesNoSecret(text) {
		return v
	}

	// The key of a file may have got the file's content by mistake.
	namesFile := secrecy == configs.SecretFile && filepath.IsAbs(strings.TrimSpace(text))
	if namesFile {
		s.addFile(text)
	} else if secrecy != configs.Public {
		s.add(text)
		return withheld
	}

	// A program and its arguments may be in one item.
	first, rest, _ := strings.Cut(text, " ")
	if doc.unchecked && strings.Trim(rest, "0123456789./:- ") != "" {
		s.add(rest)
		return first + " " + withheld
	}
	return v
}

// addWhole withholds a text, but not its words.
func (s *secrets) addWhole(text string) {
	if s.values == nil {
		s.values = map[string]bool{}
	}
	if quoted := strconv.Quote(text); len(text) >= minSecret {
		s.values[text], s.values[quoted[1:len(quoted)-1]], s.replacer = true, true, nil
	}
}
