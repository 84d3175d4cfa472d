package ipvsadm

import (
	"errors"
	"iter"
	"path"
	"strings"
	"unicode/utf8"

	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// Line is a command in a file.
type Line struct {
	Number  int // from 1
	Text    string
	Command *Command
	Err     error // an *Error; Command is then nil
	columns []int // of the arguments, from 1
}

// Lines yields the commands in data, one per line. The name of the program may precede the arguments.
// Lines skips empty lines, and comments, which begin with # at the start of a word.
func Lines(data string, names Names) iter.Seq[Line] {
	return func(yield func(Line) bool) {
		number := 0
		for text := range strings.Lines(data) {
			number++
			line := Line{Number: number, Text: strings.TrimRight(text, "\r\n")}
			if len(line.Text) > maxLine {
				line.Text, line.Err = line.Text[:maxLine], usagef("the line is longer than the limit of %d bytes", maxLine)
				if !yield(line) {
					return
				}
				continue
			}
			args, columns := words(line.Text)
			if len(args) > 0 && path.Base(args[0]) == "ipvsadm" {
				args, columns = args[1:], columns[1:]
			}
			if len(args) == 0 {
				continue
			}
			if last := args[len(args)-1]; last == "-b" { // ipvsadm -S has no name for flag-3 of sh and mh
				args = append(args, "flag-3")
			}
			line.columns = columns
			p := parser{names: names, saved: true}
			if line.Command, line.Err = p.parse(args); line.Err != nil {
				line.Command = nil
			}
			if !yield(line) {
				return
			}
		}
	}
}

// spaces separate the words of a line.
const spaces = " \t\r\v\f"

// words splits a line at spaces, up to a comment, and returns the column of each word.
func words(text string) (list []string, columns []int) {
	list, columns = make([]string, 0, 12), make([]int, 0, 12)
	for column := 1; ; {
		rest := strings.TrimLeft(text, spaces)
		if rest == "" || rest[0] == '#' {
			return list, columns
		}
		column += len(text) - len(rest)
		end := strings.IndexAny(rest, spaces)
		if end < 0 {
			end = len(rest)
		}
		list, columns = append(list, rest[:end]), append(columns, column)
		text, column = rest[end:], column+utf8.RuneCountInString(rest[:end])
	}
}

// Mistake returns err with the position of the line in the file.
func (l Line) Mistake(file string, err error) *source.Error {
	column := 1
	var e *Error
	if errors.As(err, &e) && e.word < len(l.columns) {
		column = l.columns[e.word]
	}
	return &source.Error{File: file, Line: l.Number, Column: column, Reason: strings.ReplaceAll(strings.TrimSpace(err.Error()), "\n", "; "), Text: l.Text}
}
