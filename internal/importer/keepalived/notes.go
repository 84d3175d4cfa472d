package keepalived

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// Kind says what a Note asks of its reader.
type Kind string

// The kinds, the most important first.
const (
	Todo    Kind = "todo"    // the equivalent is set up by hand, as the note says
	Lost    Kind = "lost"    // there is no equivalent
	Ignored Kind = "ignored" // keepalived ignores the line too, and its author may not know
	Differs Kind = "differs" // the equivalent behaves differently
	Dropped Kind = "dropped" // the line has no meaning in ipvs-ha, and needs no action
)

// Kinds returns the kinds, the most important first.
func Kinds() []Kind { return []Kind{Todo, Lost, Ignored, Differs, Dropped} }

// A Note says how the import treated one or more equal parts of the configuration. The embedded
// Error has the first place; its Path is the keyword, and its Reason is the text of the note. Control
// characters from the file are escaped.
type Note struct {
	source.Error
	Kind Kind
	More []Place // other places to which the note applies
	YAML string  // for the agent's configuration; empty: none

	Table string // YAML for the table; empty: none

	// Verbatim has the parts of Reason, in order, that the reader pastes into a shell or a file. A line break would spoil them.
	Verbatim []string

	order int
}

// Place is a line of a file.
type Place struct {
	File string `json:"file"`
	Line int    `json:"line"`
}

// verbatim is an argument of a note's format that becomes an entry of Note.Verbatim.
type verbatim string

// notes collects notes and merges identical ones. It implements syntax.Notes.
type notes struct {
	list     []*Note
	known    map[string]*Note
	count    map[Kind]int
	omitted  error // the first note of Omit
	misspelt *Note // the first about a word that may stand for virtual_server, vrrp_instance or the like
}

// Limits of the notes.
const (
	maxNotes  = 1000 // of a kind
	maxPlaces = 1000 // of a note
	maxNote   = 4000 // bytes
)

// full reports whether there is no room for another note of that kind.
func (n *notes) full(kind Kind) bool { return n.count[kind] > maxNotes }

// Omit adds a note about a part of the file without which the result must not be used as it is.
func (n *notes) Omit(l line, keyword, format string, args ...any) {
	if n.omitted == nil {
		n.omitted = errors.New(source.Escape(fmt.Sprintf("%s line %d: %s", l.File, l.Number, shorten.Middle(fmt.Sprintf(format, args...), maxNote))))
	}
	n.add(Lost, l, keyword, format, args...)
}

func (n *notes) Full() bool { return n.full(Ignored) }

func (n *notes) Ignored(l line, keyword, format string, args ...any) {
	n.add(Ignored, l, keyword, format, args...)
}

func (n *notes) Differs(l line, keyword, format string, args ...any) {
	n.add(Differs, l, keyword, format, args...)
}

func (n *notes) Unknown(l line, word, meant, text string) {
	n.add(Ignored, l, word, "%s", text)
	if n.misspelt == nil && strings.HasPrefix(meant, "v") && !n.Full() {
		n.misspelt = n.list[len(n.list)-1]
	}
}

// add adds a note about the keyword at l.
func (n *notes) add(kind Kind, l line, keyword, format string, args ...any) {
	n.addYAML(kind, l, keyword, "", format, args...)
}

// addYAML adds a note with a part of the agent's configuration.
func (n *notes) addYAML(kind Kind, l line, keyword, yaml, format string, args ...any) {
	if n.full(kind) {
		return
	}
	if n.count[kind] == maxNotes {
		keyword, yaml, format, args = "", "", "there are more than %d notes of this kind; the others are left out", []any{maxNotes}
	}
	text, keyword := shorten.Middle(fmt.Sprintf(format, args...), maxNote), shorten.Middle(keyword, source.MaxPath)
	key := strings.Join([]string{string(kind), keyword, text, yaml}, "\x00")
	if note := n.known[key]; note != nil {
		note.addPlace(Place{source.Escape(l.File), l.Number})
		return
	}
	note := newNote(kind, l, keyword, text, yaml)
	for _, arg := range args {
		if part, is := arg.(verbatim); is {
			note.keepWhole(part)
		}
	}
	if n.known == nil {
		n.known, n.count = map[string]*Note{}, map[Kind]int{}
	}
	n.known[key] = note
	n.count[kind]++
	n.list = append(n.list, note)
}

// addFirst adds a note that comes before all others, however many there are.
func (n *notes) addFirst(places []line, keyword, text, table, yaml string, parts ...verbatim) {
	note := newNote(Todo, places[0], keyword, shorten.Middle(text, maxNote), yaml)
	for _, part := range parts {
		note.keepWhole(part)
	}
	note.Table = table
	note.order = -1
	for _, l := range places {
		note.addPlace(Place{source.Escape(l.File), l.Number})
	}
	n.list = append(n.list, note)
}

func newNote(kind Kind, l line, keyword, text, yaml string) *Note {
	return &Note{
		Error: source.Error{
			File: source.Escape(l.File), Line: l.Number, Column: 1,
			Path: source.Escape(withoutPassword(keyword)), Reason: source.Escape(text), Text: source.EscapeLines(shorten.Middle(withoutPassword(l.Written), maxNote)),
		},
		Kind:  kind,
		YAML:  source.EscapeLines(yaml),
		order: l.Order,
	}
}

// keepWhole adds part to Verbatim, unless a limit has kept it out of the text.
func (n *Note) keepWhole(part verbatim) {
	if text := source.Escape(string(part)); text != "" && strings.Contains(n.Reason, text) && !slices.Contains(n.Verbatim, text) {
		n.Verbatim = append(n.Verbatim, text)
	}
}

// authPass also matches the usual misspellings of auth_pass.
var authPass = lazy.MustCompile(`(?i)auth?[_ -]?pa?s+(word|wd)?`)

// withoutPassword cuts a line before the password of VRRP, because people paste notes into bug reports.
func withoutPassword(text string) string {
	if at := authPass().FindStringIndex(text); at != nil {
		return text[:at[1]]
	}
	return text
}

// addPlace adds a place, unless it is the last one that the note has.
func (n *Note) addPlace(p Place) {
	last := Place{n.File, n.Line}
	if len(n.More) > 0 {
		last = n.More[len(n.More)-1]
	}
	if p != last && len(n.More) < maxPlaces {
		n.More = append(n.More, p)
	}
}

// sorted returns the notes by kind, in the order of the file.
func (n *notes) sorted() []*Note {
	order := Kinds()
	slices.SortStableFunc(n.list, func(a, b *Note) int {
		return cmp.Or(cmp.Compare(slices.Index(order, a.Kind), slices.Index(order, b.Kind)), cmp.Compare(a.order, b.order))
	})
	return n.list
}
