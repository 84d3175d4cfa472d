package ipvsadm

import (
	"fmt"
	"slices"
	"strings"
)

// Exit statuses of ipvsadm.
const (
	StatusList    = 1   // a list failed
	StatusUsage   = 2   // most mistakes in a command line; IPVS is missing
	StatusRefused = 255 // the kernel refused a change; unknown options
)

// Error is a refusal with the message and the exit status of ipvsadm.
type Error struct {
	Text   string
	Status int
	word   int // index of the offending argument; 0 if the whole line is wrong
}

func (e *Error) Error() string { return e.Text }

func usagef(format string, args ...any) error {
	return &Error{Text: fmt.Sprintf(format, args...), Status: StatusUsage}
}

func refused(text string) error { return &Error{Text: text, Status: StatusRefused} }

// tryHelp is the message about a command line that does not start with a command.
const tryHelp = "Try `ipvsadm -h' or 'ipvsadm --help' for more information."

// scanner splits a command line into options, by the rules of popt(3): short options can share a
// word, and an argument can follow in the same word, also after "=".
type scanner struct {
	args  []string
	next  int      // index of the next word
	short string   // short options in the current word that are still to be read
	free  []string // words that belong to no option
}

// scan returns the next option with its argument, or nil at the end of the line.
func (s *scanner) scan() (o *option, value string, err error) {
	for s.short == "" {
		if s.next == len(s.args) {
			return nil, "", nil
		}
		word := s.args[s.next]
		s.next++
		switch {
		case word == "--":
			s.free = append(s.free, s.args[s.next:]...)
			s.next = len(s.args)
		case strings.HasPrefix(word, "--"):
			return s.long(word[2:])
		case len(word) > 1 && word[0] == '-':
			s.short = word[1:]
		default:
			s.free = append(s.free, word)
		}
	}
	letter := s.short[0]
	s.short = s.short[1:]
	i := slices.IndexFunc(options, func(o option) bool { return o.short == letter && letter != 0 })
	if i < 0 {
		return nil, "", s.wrong("unknown option")
	}
	o = &options[i]
	if o.argument == none || s.short == "" {
		value, err = s.argument(o)
		return o, value, err
	}
	value, s.short = strings.TrimPrefix(s.short, "="), ""
	return o, value, nil
}

func (s *scanner) long(text string) (*option, string, error) {
	name, value, joined := strings.Cut(text, "=")
	i := slices.IndexFunc(options, func(o option) bool { return o.long == name })
	switch {
	case i < 0:
		return nil, "", s.wrong("unknown option")
	case joined && options[i].argument == none:
		return nil, "", s.wrong("option does not take an argument")
	case joined:
		return &options[i], value, nil
	}
	value, err := s.argument(&options[i])
	return &options[i], value, err
}

// argument returns the next word if it is the argument of o.
func (s *scanner) argument(o *option) (string, error) {
	switch {
	case o.argument == none:
		return "", nil
	case s.next == len(s.args):
		if o.argument == required {
			return "", s.wrong("missing argument")
		}
		return "", nil
	case o.argument == optional && strings.HasPrefix(s.args[s.next], "-"):
		return "", nil
	}
	s.next++
	return s.args[s.next-1], nil
}

// word returns the word that was read last.
func (s *scanner) word() string { return s.args[s.next-1] }

func (s *scanner) wrong(reason string) error {
	return &Error{Text: s.word() + ": " + reason, Status: StatusRefused, word: s.next - 1}
}
