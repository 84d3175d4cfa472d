package keepalived_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// A spot is a statement in a test input.
type spot struct {
	from, to int // in the file
	line     int
	fields   []string
	block    *spot // nil at the top level
}

var (
	// Comments, lines for the preprocessor, braces and statements.
	lexeme = regexp.MustCompile(`(?m)[#!].*|^[ \t]*(?:[$~@]|include).*|[{}]|(?:"[^"\n]*"|\$\{\w+\}|[^{}"#!\n])+`)
	field  = regexp.MustCompile(`"[^"]*"|'[^']*'|\S+`)
	digits = regexp.MustCompile(`\d+\D*$`)
)

func spots(text string) (list []*spot) {
	var block, last *spot
	for _, at := range lexeme.FindAllStringIndex(text, -1) {
		switch part := strings.TrimSpace(text[at[0]:at[1]]); {
		case part == "{" && last != nil:
			block, last = last, nil
		case part == "}" && block != nil:
			block = block.block
		case part != "" && !strings.ContainsAny(part[:1], "#!$~@{}") && !strings.HasPrefix(part, "include"):
			last = &spot{at[0], at[1], 1 + strings.Count(text[:at[0]], "\n"), field.FindAllString(part, -1), block}
			list = append(list, last)
		}
	}
	return list
}

// mutations returns s with a junk word, with each word changed, without its last word, and, if it is a flag,
// deleted. The keys say what was done.
func (s *spot) mutations(isBlock bool) map[string][]string {
	all := map[string][]string{"junk": append(slices.Clone(s.fields), "junk")}
	for i, word := range s.fields {
		if i == 0 && !strings.ContainsAny(word, ".:") { // a keyword, not an address
			continue
		}
		changed := slices.Clone(s.fields)
		changed[i] = another(word)
		all["change "+strconv.Itoa(i)] = changed
	}
	if len(s.fields) == 1 && !isBlock {
		all["delete"] = nil
	}
	return all
}

// another returns a value that is as valid as word, if it can.
func another(word string) string {
	if at := digits.FindStringIndex(word); at != nil {
		number := strings.TrimRightFunc(word[at[0]:], func(r rune) bool { return r < '0' || r > '9' })
		if n, err := strconv.Atoi(number); err == nil {
			return word[:at[0]] + strconv.Itoa(n+1) + word[at[0]+len(number):]
		}
	}
	inner := strings.TrimRight(word, `"'`)
	return inner + "x" + word[len(inner):]
}

// outcome returns all that the user gets, except for the quoted lines of the file.
func outcome(text, name string) string {
	im, err := keepalived.Read([]byte(text), name, optionsFor(name))
	if err != nil {
		return err.Error()
	}
	for _, n := range im.Notes {
		n.Text = ""
	}
	result, err := json.Marshal(im)
	return fmt.Sprint(string(result), err)
}

// disowned reports whether a note says that s, or a block around it, has no effect.
func disowned(s *spot, notes []*keepalived.Note) bool {
	for at := s; at != nil; at = at.block {
		for _, n := range notes {
			here := n.Line == at.line || slices.ContainsFunc(n.More, func(p keepalived.Place) bool { return p.Line == at.line })
			switch {
			case n.Kind == keepalived.Dropped && slices.Contains(strings.Split(n.Reason, ", "), at.fields[0]):
				return true
			case !here:
			case at == s && (n.Kind == keepalived.Ignored || n.Kind == keepalived.Lost):
				return true
			case n.Kind != keepalived.Differs && n.Path == at.fields[0] && (n.Path != "vrrp_instance" || n.Kind == keepalived.Ignored):
				return n.Kind != keepalived.Todo || n.Path != "virtual_server" && n.Path != "real_server" && n.Path != "vrrp_script"
			}
		}
	}
	return false
}

// withoutEffect lists the mutations that rightly change nothing, as patterns of "FILE: STATEMENT: MUTATION".
var withoutEffect = regexp.MustCompile(strings.Join([]string{
	`: vrrp_(instance|sync_group) .*: change 1`,       // a name that nothing refers to
	`: eth1 weight -20: change 2`,                     // in a sync group, keepalived drops the weight of an interface
	`track-weights.conf: weight -5 reverse: change 1`, // the entry in track_script has its own weight
	`track-groups.conf: pipe: delete`,                 // another instance of the group tracks it too
	// A note at another line says that keepalived does not run the script, or that it is lost.
	`track-weights.conf: script "pidof other"`,
	`track-groups.conf: (script "pidof proxy"|(vrrp_script )?shell: junk)`,
	`follows-service.conf: healthy: junk`,
}, "|"))

// TestNothingIsSilent changes every statement of every test input. The table, the configurations or the notes
// must change too, unless a note has already said what becomes of the statement.
func TestNothingIsSilent(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	for _, name := range inputs(t) {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			data, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			text, notes := string(data), read(t, name).Notes
			before, list := outcome(text, name), spots(text)
			for i, s := range list {
				if disowned(s, notes) {
					continue
				}
				for what, fields := range s.mutations(i+1 < len(list) && list[i+1].block == s) {
					key := name + ": " + strings.Join(s.fields, " ") + ": " + what
					if !withoutEffect.MatchString(key) && outcome(text[:s.from]+strings.Join(fields, " ")+" "+text[s.to:], name) == before {
						t.Errorf("line %d, %s: nothing changes with %q", s.line, key, fields)
					}
				}
			}
		})
	}
}
