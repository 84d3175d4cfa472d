package script

import (
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

// stream is the text in a pipe, a here-document or a command substitution.
type stream struct {
	text    []byte
	unknown *cause
	under   *doubt // when it was opened
	line    int    // of the first line of a here-document; otherwise 0
}

// use makes the stream unknown if it is uncertain whether the current command reads or writes it.
func (st *stream) use(s *shell) {
	if d := s.doubt(); d != nil && d != st.under {
		st.unknown = first(st.unknown, d.cause)
	}
}

// write adds to standard output.
func (s *shell) write(text string, unknown *cause) {
	s.spend(len(text) / stepBytes)
	if s.out != nil {
		s.out.use(s)
		s.out.text, s.out.unknown = append(s.out.text, text...), first(s.out.unknown, unknown)
	}
}

// readAll takes the rest of standard input.
func (s *shell) readAll() (string, *cause) {
	s.in.use(s)
	text := string(s.in.text)
	s.in.text = nil
	return text, s.in.unknown
}

func redirect(s *shell, r *syntax.Redirect) {
	fd := ""
	if r.N != nil {
		fd = r.N.Value
	}
	in := &stream{under: s.doubt()}
	switch r.Op {
	case syntax.Hdoc, syntax.DashHdoc:
		hereDocument(s, r, in)
	case syntax.WordHdoc:
		text, unknown := s.literal(r.Word)
		in.text, in.unknown = []byte(text+"\n"), unknown
	case syntax.RdrIn, syntax.DplIn, syntax.RdrInOut:
		file, unknown := s.literal(r.Word)
		in.unknown = first(unknown, &cause{s.at, "the file " + short(file) + ", which the import does not read"})
	default:
		file, unknown := s.literal(r.Word)
		switch {
		case unknown != nil:
			s.note("not imported: output to a file")
		case r.Op != syntax.DplOut && !strings.HasPrefix(file, "/dev/"):
			s.note("not imported: output to %s", short(file))
		}
		if (fd == "" || fd == "1") && file != "1" && file != "/dev/stdout" {
			s.out = nil
		}
		return
	}
	if fd == "" || fd == "0" {
		s.in = in
	}
}

func hereDocument(s *shell, r *syntax.Redirect, in *stream) {
	if r.Hdoc == nil {
		return
	}
	text := r.Hdoc.Lit()
	if end := r.Word.Lit(); end != "" && !strings.Contains(end, `\`) { // not quoted
		in.unknown = s.expand(r.Hdoc, func(c *expand.Config) (err error) {
			text, err = expand.Document(c, r.Hdoc)
			return err
		})
	}
	s.spend(len(text) / stepBytes)
	for line := range strings.Lines(text) {
		if r.Op == syntax.DashHdoc {
			line = strings.TrimLeft(line, "\t")
		}
		in.text = append(in.text, line...)
	}
	in.line = s.line(r.Hdoc.Pos())
}
