package syntax

import (
	"slices"
	"strings"
)

// Statement is a keyword with its arguments and, for a block or a list in braces, its content.
//
// Converters read it only through its methods, which record the words that they hand out. The import
// names all other words in a note, so that nothing is lost silently.
type Statement struct {
	Line
	Body  []*Statement
	In    string     // keyword of the block
	Again *Statement // a later one that takes its place, or nil
	Done  bool       // a converter has used the first word, or has noted why not

	verbatim string   // the text of the line
	words    []string // the keyword first; in a list, the words of a value
	consumed []bool   // for each word
	Listed   bool     // it is a value in a list
}

func newStatement(l input, words []string, in *Statement) *Statement {
	return &Statement{Line: l.Line, In: in.Keyword(), verbatim: l.text, words: words, consumed: make([]bool, len(words))}
}

func (s *Statement) Keyword() string { return s.words[0] }

// Count returns the number of arguments.
func (s *Statement) Count() int { return len(s.words) - 1 }

// Arg consumes and returns the argument with index i from 1, or "". Index 0 is the first word.
func (s *Statement) Arg(i int) string {
	if i >= len(s.words) {
		return ""
	}
	s.consumed[i] = true
	return s.words[i]
}

// Args consumes and returns all arguments. The caller converts each of them, or names it in a note.
func (s *Statement) Args() []string { return s.Fields()[1:] }

// Fields is like Args, but includes the first word. It is for the values of a list.
func (s *Statement) Fields() []string {
	for i := range s.consumed {
		s.consumed[i] = true
	}
	return slices.Clip(s.words)
}

// Rest is like Args, but returns a text.
func (s *Statement) Rest() string { return strings.Join(s.Args(), " ") }

// Peek returns the arguments as text, and consumes nothing. It is for decisions and messages.
func (s *Statement) Peek() string { return strings.Join(s.words[1:], " ") }

// Look is like Arg, but consumes nothing.
func (s *Statement) Look(i int) string {
	if i >= len(s.words) {
		return ""
	}
	return s.words[i]
}

// Command consumes a line like `notify "/path argument" user group`. It returns the program with its
// arguments, and the words after them, which the caller converts or names in a note.
func (s *Statement) Command() (args, rest []string) {
	s.Fields()
	return scriptOf(s.verbatim)
}

// Escaped is like Args, for the keywords whose arguments may have single quotes and escape sequences.
// It returns nil if a quote is not closed.
func (s *Statement) Escaped() []string {
	s.Fields()
	list := ShellWords(s.verbatim, true)
	return list[min(1, len(list)):]
}

// Unread returns the arguments that nothing has consumed.
func (s *Statement) Unread() (list []string) {
	for i := 1; i < len(s.words); i++ {
		if !s.consumed[i] {
			list = append(list, s.words[i])
		}
	}
	return list
}

// ReadsNoMore reports whether keepalived too stops reading the line where the converter has stopped.
func (s *Statement) ReadsNoMore() bool {
	_, several := severalArguments[s.Keyword()]
	_, none := noArguments[s.Keyword()]
	if s.Keyword() == "weight" {
		several = s.In != "real_server" && s.In != "virtual_server"
	}
	return none || !several && s.Count() > 0 && s.consumed[1]
}

// MarkAll consumes s and everything in it, after a note has said what happens to the whole.
func (s *Statement) MarkAll() {
	s.Done = true
	s.Fields()
	for _, inner := range s.Body {
		inner.MarkAll()
	}
}

// All returns the statements with one of the names, in the order of the file, and marks them as done.
func (s *Statement) All(names ...string) (found []*Statement) {
	for _, inner := range s.Body {
		for _, name := range names {
			if inner.Keyword() == name {
				inner.Done = true
				found = append(found, inner)
			}
		}
	}
	return found
}

// Last returns the last statement with one of the names, or nil.
func (s *Statement) Last(names ...string) *Statement {
	found := s.All(names...)
	if len(found) == 0 {
		return nil
	}
	for _, earlier := range found[:len(found)-1] {
		earlier.Again = found[len(found)-1]
	}
	return found[len(found)-1]
}

// Has reports whether s has a statement with that name.
func (s *Statement) Has(name string) bool { return s.Last(name) != nil }
