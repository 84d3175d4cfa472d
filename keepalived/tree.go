package keepalived

import (
	"slices"
	"strings"
)

// statement is a keyword with its arguments and, for a block or a list in braces, its content.
//
// Converters read it only through its methods, which record the words that they hand out. leftovers
// names all other words in a note, so that nothing is lost silently.
type statement struct {
	line
	body  []*statement
	in    string     // keyword of the block
	again *statement // a later one that takes its place, or nil
	done  bool       // a converter has used the first word, or has noted why not

	verbatim string   // the text of the line
	words    []string // the keyword first; in a list, the words of a value
	consumed []bool   // for each word
	listed   bool     // it is a value in a list
}

func newStatement(l input, words []string, in *statement) *statement {
	return &statement{line: l.line, in: in.keyword(), verbatim: l.text, words: words, consumed: make([]bool, len(words))}
}

func (s *statement) keyword() string { return s.words[0] }

// count returns the number of arguments.
func (s *statement) count() int { return len(s.words) - 1 }

// arg consumes and returns the argument with index i from 1, or "". Index 0 is the first word.
func (s *statement) arg(i int) string {
	if i >= len(s.words) {
		return ""
	}
	s.consumed[i] = true
	return s.words[i]
}

// args consumes and returns all arguments. The caller converts each of them, or names it in a note.
func (s *statement) args() []string { return s.fields()[1:] }

// fields is like args, but includes the first word. It is for the values of a list.
func (s *statement) fields() []string {
	for i := range s.consumed {
		s.consumed[i] = true
	}
	return slices.Clip(s.words)
}

// rest is like args, but returns a text.
func (s *statement) rest() string { return strings.Join(s.args(), " ") }

// peek returns the arguments as text, and consumes nothing. It is for decisions and messages.
func (s *statement) peek() string { return strings.Join(s.words[1:], " ") }

// look is like arg, but consumes nothing.
func (s *statement) look(i int) string {
	if i >= len(s.words) {
		return ""
	}
	return s.words[i]
}

// command consumes a line like `notify "/path argument" user group`. It returns the program with its
// arguments, and the words after them, which the caller converts or names in a note.
func (s *statement) command() (args, rest []string) {
	s.fields()
	return scriptOf(s.verbatim)
}

// escaped is like args, for the keywords whose arguments may have single quotes and escape sequences.
// It returns nil if a quote is not closed.
func (s *statement) escaped() []string {
	s.fields()
	list := shellWords(s.verbatim, true)
	return list[min(1, len(list)):]
}

// unread returns the arguments that nothing has consumed.
func (s *statement) unread() (list []string) {
	for i := 1; i < len(s.words); i++ {
		if !s.consumed[i] {
			list = append(list, s.words[i])
		}
	}
	return list
}

// readsNoMore reports whether keepalived too stops reading the line where the converter has stopped.
func (s *statement) readsNoMore() bool {
	_, several := severalArguments[s.keyword()]
	_, none := noArguments[s.keyword()]
	if s.keyword() == "weight" {
		several = s.in != "real_server" && s.in != "virtual_server"
	}
	return none || !several && s.count() > 0 && s.consumed[1]
}

// markAll consumes s and everything in it, after a note has said what happens to the whole.
func (s *statement) markAll() {
	s.done = true
	s.fields()
	for _, inner := range s.body {
		inner.markAll()
	}
}

// all returns the statements with one of the names, in the order of the file, and marks them as done.
func (s *statement) all(names ...string) (found []*statement) {
	for _, inner := range s.body {
		for _, name := range names {
			if inner.keyword() == name {
				inner.done = true
				found = append(found, inner)
			}
		}
	}
	return found
}

// last returns the last statement with one of the names, or nil.
func (s *statement) last(names ...string) *statement {
	found := s.all(names...)
	if len(found) == 0 {
		return nil
	}
	for _, earlier := range found[:len(found)-1] {
		earlier.again = found[len(found)-1]
	}
	return found[len(found)-1]
}

// has reports whether s has a statement with that name.
func (s *statement) has(name string) bool { return s.last(name) != nil }
