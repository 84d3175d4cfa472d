// Package source identifies positions in the files that operators write.
//
// A reader of virtual service tables in another format returns the table and what it left out:
//
//	func Read(data []byte, name string) (ipvs.Document, []*source.Error, error)
//
// The list has one Error for each part of the file that the document does not carry over. The
// last result is an error only when there is no document.
//
// Such a reader is a package in internal/importer.
package source

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// MaxErrors is the maximum number of errors that Join lists.
const MaxErrors = 20

// Limits of a message that quotes input, in bytes.
const (
	MaxPath   = 400
	MaxReason = 2000
)

// An Error is a mistake at a position in a file, or a part of the file that a reader left out. It
// matches ipvs.ErrInvalid.
type Error struct {
	File   string
	Line   int    // 1-based; 0 for the whole file
	Column int    // 1-based, in characters
	Path   string // of the value, such as "services[2].destinations[0].weight"; empty for a syntax error
	Reason string
	Text   string // the whole line
}

// Error returns "file:line: path: reason", and below it the line with a mark at the column. All parts
// are escaped; see Escape.
func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString(Escape(e.File))
	if e.Line > 0 {
		fmt.Fprintf(&b, ":%d", e.Line)
	}
	b.WriteString(": ")
	if e.Path != "" {
		b.WriteString(Escape(shorten.Middle(e.Path, MaxPath)) + ": ")
	}
	b.WriteString(Escape(shorten.Middle(e.Reason, MaxReason)))
	if e.Line > 0 {
		text, column := excerpt(e.Text, e.Column)
		fmt.Fprintf(&b, "\n    %s\n    %*s", text, column, "^")
	}
	return b.String()
}

// Is reports whether target is ipvs.ErrInvalid.
func (e *Error) Is(target error) bool { return target == ipvs.ErrInvalid }

// excerpt returns at most 120 characters of line around column, and the column within them. JSON
// files often have a single long line.
func excerpt(line string, column int) (string, int) {
	const width = 120
	if skip := column - width; len(line) > 8*width { // do not convert megabytes
		for ; skip > 0 && line != ""; skip, column = skip-1, column-1 {
			_, size := utf8.DecodeRuneInString(line)
			line = line[size:]
		}
		line = line[:min(len(line), 8*width)]
	}
	text := []rune(strings.ReplaceAll(line, "\t", " "))
	start := max(0, min(column-width/2, len(text)-width))
	text, column = text[start:min(start+width, len(text))], column-start
	before := text[:min(max(column-1, 0), len(text))]
	return Escape(string(text)), column + utf8.RuneCountInString(Escape(string(before))) - len(before)
}

// Join returns one error that lists errs in order of position, or nil if errs is
// empty. After MaxErrors it only says how many more there are. It sorts errs.
func Join(errs []*Error) error {
	slices.SortStableFunc(errs, func(a, b *Error) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	var all []error
	for i, e := range errs {
		if i == MaxErrors {
			all = append(all, fmt.Errorf("%s: and %d more", Escape(e.File), len(errs)-MaxErrors))
			break
		}
		all = append(all, e)
	}
	return errors.Join(all...)
}
