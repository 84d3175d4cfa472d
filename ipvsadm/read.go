package ipvsadm

import (
	"errors"
	"fmt"
	"iter"
	"net/netip"
	"path"
	"strings"
	"unicode/utf8"

	"github.com/ipvs-ha/ipvs-ha/internal/source"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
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

// words splits a line at spaces, and returns the column of each word.
func words(text string) (list []string, columns []int) {
	text, _, _ = strings.Cut(" "+text, " #")
	for at := 0; at < len(text); {
		rest := strings.TrimLeft(text[at:], " \t\r\v\f")
		at = len(text) - len(rest)
		if rest == "" {
			break
		}
		end := strings.IndexAny(rest, " \t\r\v\f")
		if end < 0 {
			end = len(rest)
		}
		list, columns = append(list, rest[:end]), append(columns, utf8.RuneCountInString(text[:at]))
		at += end
	}
	return list, columns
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

// Read reads ipvsadm commands, such as the output of ipvsadm -S or the input of ipvsadm -R, and
// applies them to an empty table. name is the file's name in errors. names translates the names
// that ipvsadm -S prints without -n.
//
// The list has one Error for each part that the document lacks. The last result is always nil: see
// package source.
func Read(data []byte, name string, names Names) (ipvs.Document, []*source.Error, error) {
	r := reader{file: name, table: unsynced, left: map[ipvs.ServiceKey]bool{}}
	for line := range Lines(string(data), names) {
		r.line = line
		if line.Err != nil {
			r.note(line.Err)
			continue
		}
		for _, reason := range line.Command.Ineffective {
			r.note(errors.New(reason))
		}
		if err := r.run(line.Command); err != nil {
			r.note(err)
		}
	}
	return r.document(), r.errs, nil
}

// unsynced is an empty table that accepts real servers of a different address family than their service.
var unsynced = func() ipvs.Table {
	t, _ := ipvs.Document{Sync: &ipvs.Sync{Disabled: true}}.Table() // valid
	return t
}()

// reader is the state of Read.
type reader struct {
	file     string
	line     Line
	table    ipvs.Table // the services
	sync     ipvs.Sync
	iface    string // of the last sync daemon
	timeouts ipvs.Timeouts
	left     map[ipvs.ServiceKey]bool // services that the table refuses
	errs     []*source.Error
}

func (r *reader) note(err error) { r.errs = append(r.errs, r.line.Mistake(r.file, err)) }

func (r *reader) run(c *Command) error {
	switch {
	case c.Verb.hasService():
		return r.change(c)
	case c.Verb == Flush:
		r.table = unsynced
		clear(r.left)
		return nil
	case c.Verb == SetTimeouts:
		next := c.MergeTimeouts(r.timeouts)
		if err := next.Validate(); err != nil {
			return err
		}
		r.timeouts = next
		return nil
	case c.Verb == StartDaemon:
		return r.startDaemon(c.Daemon)
	}
	return fmt.Errorf("%s does not change the table", c.Verb)
}

// change applies a change to a service or a real server.
func (r *reader) change(c *Command) error {
	key := c.Service.Key
	if r.left[key] && c.Verb.hasServer() {
		return nil // reported with its service
	}
	have := r.table.Service(key)
	change, err := c.Change(have)
	next := r.table
	if err == nil {
		next, err = r.table.Apply(change)
	}
	switch {
	case err == nil:
		r.table = next
		delete(r.left, key)
	case c.Verb == AddService && have == nil:
		r.left[key] = true
		return fmt.Errorf("left out, with its real servers: %w", err)
	}
	return err
}

// startDaemon takes the sync settings from a daemon. A cluster uses the same settings for all daemons.
func (r *reader) startDaemon(d ipvs.Daemon) error {
	s := ipvs.Sync{ID: int(d.SyncID), Group: d.Group, Port: int(d.Port), TTL: int(d.TTL)}
	if d.State == ipvs.Master { // that of a backup is the size of its buffer
		s.MaxLen = int(d.MaxLen)
	}
	if d.Group.Is6() {
		s.Group, s.Group6 = netip.Addr{}, d.Group
	}
	s = withoutDefaults(s)
	if err := s.Validate(); err != nil {
		return err
	}
	if r.sync != (ipvs.Sync{}) && r.sync != s {
		return errors.New("an earlier daemon has other settings; a cluster has the same for all")
	}
	r.sync = s
	if d.Interface != r.iface {
		r.iface = d.Interface
		return fmt.Errorf("set sync.interface to %s in the configuration of this host's agent", d.Interface)
	}
	return nil
}

// withoutDefaults returns s without the values that a kernel uses anyway. A running daemon shows them.
func withoutDefaults(s ipvs.Sync) ipvs.Sync {
	if s.Group == netip.AddrFrom4([4]byte{224, 0, 0, 81}) {
		s.Group = netip.Addr{}
	}
	if s.Port == 8848 {
		s.Port = 0
	}
	if s.TTL == 1 {
		s.TTL = 0
	}
	if s.MaxLen == 1472 || s.MaxLen == 1452 && s.Group6.IsValid() {
		s.MaxLen = 0
	}
	return s
}

// document returns the table with its settings.
func (r *reader) document() ipvs.Document {
	doc := r.table.Document()
	doc.Sync = nil
	for s := range r.table.Services() {
		if d, mixed := s.MixedFamilies(); mixed {
			r.sync.Disabled = true
			r.errs = append(r.errs, &source.Error{File: r.file, Path: s.Key.String(), Reason: fmt.Sprintf(
				"%s has another address family; the kernel cannot sync such connections, so the table turns connection sync off", d.Addr)})
			break
		}
	}
	if r.sync != (ipvs.Sync{}) {
		doc.Sync = &r.sync
	}
	if r.timeouts != (ipvs.Timeouts{}) {
		doc.Timeouts = &r.timeouts
	}
	return doc
}
