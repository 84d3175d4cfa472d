package session

import (
	"bytes"
	"cmp"
	"io"
	"slices"
	"text/tabwriter"
	"unicode/utf8"

	"golang.org/x/text/width"

	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// Columns aligns cells that end with a tab. It escapes them, and knows that some characters take two
// columns of a terminal.
type Columns struct {
	out  io.Writer
	text bytes.Buffer
}

// NewColumns returns Columns that print to out.
func NewColumns(out io.Writer) *Columns { return &Columns{out: out} }

// OptionalColumn returns a function that formats a cell with the tab before it. The column is left out if no row has a value.
func OptionalColumn[T any](rows []T, of func(T) string) func(text string) string {
	if !slices.ContainsFunc(rows, func(row T) bool { return of(row) != "" }) {
		return func(string) string { return "" }
	}
	return func(text string) string { return "\t" + OrDash(text) }
}

func (c *Columns) Write(p []byte) (int, error) { return c.text.Write(p) }

// Flush prints what was written.
func (c *Columns) Flush() error {
	const filler = 1 // makes tabwriter count a second column; escaped text has none
	var filled []byte
	for _, r := range source.EscapeLines(c.text.String()) {
		filled = utf8.AppendRune(filled, r)
		if kind := width.LookupRune(r).Kind(); kind == width.EastAsianWide || kind == width.EastAsianFullwidth {
			filled = append(filled, filler)
		}
	}
	c.text.Reset()
	var aligned bytes.Buffer
	w := tabwriter.NewWriter(&aligned, 0, 0, 2, ' ', 0)
	_, _ = w.Write(filled) // a buffer takes everything
	_ = w.Flush()
	_, err := c.out.Write(bytes.ReplaceAll(aligned.Bytes(), []byte{filler}, nil))
	return err
}

// VersionColumn returns a function that formats a cell of the column VERSION. The column is left out
// if no row has a version.
func VersionColumn[T any](rows []T, of func(T) string) func(text string) string {
	cell := OptionalColumn(rows, of)
	return func(text string) string {
		return cell(cmp.Or(text, "unknown"))
	}
}
