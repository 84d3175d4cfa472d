// Package script finds the ipvsadm commands that a shell script would run when it is called with the
// argument start. It runs nothing, and reads neither files nor the environment.
//
// A value or an exit status is either known, or unknown for a cause. Code that depends on an unknown
// condition is evaluated in doubt. Only an unknown that reaches a change of the table is an error.
package script

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"mvdan.cc/sh/v3/syntax"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// Limits of a script.
const (
	MaxSize  = 1 << 20   // bytes
	MaxSteps = 1_000_000 // a step is a command, a word, or stepBytes of text
	MaxDepth = 200       // of blocks, function calls, lists and expressions
	MaxNotes = 1000

	stepBytes = 32
)

// Table receives the commands of a script. The methods return whether ipvsadm succeeds. An error ends
// the evaluation.
type Table interface {
	// Command runs ipvsadm with args.
	Command(line int, args []string) (bool, error)
	// Restore runs ipvsadm -R. line translates a line number of rules to one of the script.
	Restore(rules string, line func(int) int) (bool, error)
}

// A cause is something that only the script's own host knows.
type cause struct {
	at   syntax.Pos
	what string // completes "it depends on"
}

// status is an exit status. The zero value is success.
type status struct {
	code    int
	unknown *cause
}

func statusOf(ok bool) status {
	if ok {
		return status{}
	}
	return status{code: 1}
}

func (st status) ok() bool     { return st == status{} }
func (st status) failed() bool { return st.unknown == nil && st.code != 0 }

func (st status) not() status {
	if st.unknown != nil {
		return st
	}
	return statusOf(st.code != 0)
}

// shell is the state of the evaluation.
type shell struct {
	report
	control
	table     Table
	vars      variables
	functions map[string][]function
	frame     frame
	in, out   *stream // out is nil if the script does not read it
	last      status
	changed   bool // a command has added something to the table
	changes   int  // commands that have changed the table, or tried to
	jobs      int  // started in the background
	hungJobs  int  // those that never end
	aliases   map[string]string
	piped     *syntax.Stmt // the newest part of a pipeline; set -e looks only at the whole
	started   bool         // the script has looked at its argument
	shapes    map[syntax.Node]*shape
}

// The parser reads each index as arithmetic, which a key such as 192.0.2.1:80 or web-1 is not.
const keyPart = `(?:[\w$.:/-]|\$\{\w+\}|\[[\w:.]+\])*`

var (
	hasKeys = lazy.MustCompile(`(declare|typeset|local|readonly)( +-\w+)* +-\w*A`)
	bareKey = lazy.MustCompile(`(\$\{[#!]?\w+)\[(` + keyPart + `[.:-]` + keyPart + `)\]|\[(` + keyPart + `[.:-]` + keyPart + `)\](\+?=)`)
)

// Evaluate gives the ipvsadm commands of a script to table. It returns notes on what it assumed and on
// the other commands. name is the file's name in notes and errors.
func Evaluate(text, name string, table Table) (notes []*source.Error, err error) {
	if len(text) > MaxSize {
		return nil, &source.Error{File: name, Reason: fmt.Sprintf("the script is larger than the limit of %d MiB; %s", MaxSize>>20, importSaved)}
	}
	// Comments are often in another encoding, which the parser refuses.
	text = strings.ToValidUTF8(strings.ReplaceAll(text, "\r\n", "\n"), "\ufffd")
	if hasKeys().MatchString(text) {
		text = bareKey().ReplaceAllString(text, `$1["$2$3"]$4`)
	}
	s := &shell{report: newReport(name, text), table: table, aliases: map[string]string{}, functions: map[string][]function{}, shapes: map[syntax.Node]*shape{}}
	s.vars = newVariables(&s.report)
	s.frame = frame{args: words{list: []string{"start"}, known: 1}, ofScript: true}
	s.in = &stream{unknown: &cause{what: "the script's standard input"}}
	s.options = options{}
	defer func() {
		switch p := recover().(type) {
		case nil:
		case abort:
			err = p.error
		default:
			panic(p)
		}
	}()
	file, err := syntax.NewParser().Parse(strings.NewReader(text), "")
	if wrong, ok := errors.AsType[syntax.ParseError](err); ok {
		return nil, s.message(wrong.Pos, "neither ipvsadm rules nor a valid shell script: "+shorten.Middle(wrong.Text, source.MaxPath)+s.firstHidden())
	} else if wrong, ok := errors.AsType[syntax.LangError](err); ok {
		return nil, s.message(wrong.Pos, "the import cannot read this as bash ("+wrong.Feature+"); if it is the key of an array, put it in quotes"+s.firstHidden())
	} else if err != nil {
		return nil, &source.Error{File: name, Reason: "not a script for sh or bash: " + err.Error()}
	}
	s.readInterpreter()
	s.list(file.Stmts)
	return s.finish(), nil
}

const importSaved = "run the script on its host, and import the output of ipvsadm -Sn"

// abort is the panic that ends an evaluation. The callbacks of package expand cannot return an error.
type abort struct{ error }

// report collects the notes, and enforces the limits.
type report struct {
	name, text string
	starts     []int      // offset of each line; a syntax.Pos has too few bits for lines
	at         syntax.Pos // of the current command
	steps      int
	notes      []*source.Error
	lines      map[string][]int // of each note, by its reason
}

func newReport(name, text string) report {
	r := report{name: name, text: text, starts: []int{0}, lines: map[string][]int{}}
	for line := range strings.Lines(text) {
		r.starts = append(r.starts, r.starts[len(r.starts)-1]+len(line))
	}
	return r
}

func (r *report) line(at syntax.Pos) int {
	n, _ := slices.BinarySearch(r.starts[:len(r.starts)-1], int(at.Offset())+1)
	return max(n, 1)
}

func (r *report) message(at syntax.Pos, reason string) *source.Error {
	line := r.line(at)
	rest := r.text[r.starts[line-1]:]
	text, _, _ := strings.Cut(rest, "\n")
	column := utf8.RuneCountInString(text[:min(int(at.Offset())-r.starts[line-1], len(text))]) + 1
	return &source.Error{File: r.name, Line: line, Column: column, Reason: reason, Text: text}
}

// fail ends the evaluation with an error at the current command.
func (r *report) fail(format string, args ...any) {
	err := r.message(r.at, fmt.Sprintf(format, args...))
	if char := hiddenIn(err.Text); char != "" {
		err.Reason = "the line has " + char + "; " + err.Reason
	} else {
		err.Reason += r.firstHidden()
	}
	panic(abort{err})
}

// prose matches the parts of a line in which any character is harmless.
var prose = lazy.MustCompile(`(^|\s)#.*|\b(echo|printf|logger) +("[^"]*"|'[^']*')`)

// hiddenIn names a character of the line that a shell does not read as it looks, or returns "".
func hiddenIn(line string) string {
	return source.Hidden(prose().ReplaceAllStringFunc(line, func(text string) string { return strings.Repeat(" ", utf8.RuneCountInString(text)) }))
}

// firstHidden returns a hint at the first such character in the script, or "". The mistake often shows in a later line.
func (r *report) firstHidden() string {
	for i, start := range r.starts[:len(r.starts)-1] {
		if char := hiddenIn(r.text[start:r.starts[i+1]]); char != "" {
			return fmt.Sprintf("; line %d has %s", i+1, char)
		}
	}
	return ""
}

// failUnknown ends the evaluation because c may affect the table.
func (r *report) failUnknown(question string, c *cause) {
	what := c.what
	if c.at.IsValid() && r.line(c.at) != r.line(r.at) {
		what += fmt.Sprintf(" (line %d)", r.line(c.at))
	}
	r.fail("cannot tell %s: it depends on %s; edit a copy of the script, or %s", question, what, importSaved)
}

// spend counts steps.
func (r *report) spend(steps int) {
	if r.steps += steps; r.steps > MaxSteps {
		r.fail("the script takes more than the limit of %d steps; if this is not an endless loop, %s", MaxSteps, importSaved)
	}
}

// note adds a note at the current command. Notes with the same reason become one.
func (r *report) note(format string, args ...any) {
	reason, line := fmt.Sprintf(format, args...), r.line(r.at)
	lines, seen := r.lines[reason]
	if !seen {
		if len(r.notes) == MaxNotes {
			r.fail("the script has more than the limit of %d different other commands; %s", MaxNotes, importSaved)
		}
		r.notes = append(r.notes, r.message(r.at, reason))
	}
	if len(lines) <= notePlaces && !slices.Contains(lines, line) {
		r.lines[reason] = append(lines, line)
	}
}

// notePlaces is the number of lines that a note names.
const notePlaces = 10

func (r *report) finish() []*source.Error {
	for _, n := range r.notes {
		var more []string
		for _, line := range r.lines[n.Reason][1:] {
			more = append(more, fmt.Sprint(line))
		}
		if len(more) == notePlaces {
			more[notePlaces-1] = "..."
		}
		if len(more) > 0 {
			n.Reason += " (also in line " + strings.Join(more, ", ") + ")"
		}
	}
	return r.notes
}

// short returns the start of a text of the script, for a message.
func short(text string) string { return shorten.Text(text, 80, "...") }
