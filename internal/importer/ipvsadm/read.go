package ipvsadm

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm/internal/script"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Limits of rules. Package script has those of scripts.
const (
	maxSize  = 32 << 20 // bytes
	maxLines = 250_000  // the largest table has 220,000
	maxLine  = 1024     // bytes
	maxNotes = 1000     // listed notes, and commands that are left out
)

// Import is the table that ipvsadm commands make.
type Import struct {
	Document ipvs.Document
	Notes    []*source.Error // one for each assumption, and for each part that the document lacks
	Taken    int             // commands that added or changed something
	LeftOut  int             // commands that would add or change something, but are wrong or do not fit into a table
}

// Read returns the document and the notes of [ReadImport].
func Read(data []byte, name string, names Names) (ipvs.Document, []*source.Error, error) {
	im, err := ReadImport(data, name, names)
	return im.Document, im.Notes, err
}

// ReadImport applies ipvsadm commands to an empty table. data has rules, such as the output of ipvsadm -S,
// or is a shell script, which is evaluated for the argument start but never run. name is the file's name
// in errors. names translates the names of hosts and ports.
//
// The error matches ipvs.ErrInvalid. It means that data exceeds a limit, or that the table depends on
// something that the script does not contain.
func ReadImport(data []byte, name string, names Names) (Import, error) {
	if len(data) > maxSize {
		return Import{}, &source.Error{File: name, Reason: fmt.Sprintf("the file is larger than the limit of %d MiB", maxSize>>20)}
	}
	data, err := textfile.Decode(data)
	if err != nil {
		return Import{}, &source.Error{File: name, Reason: err.Error()}
	}
	if bytes.Count(data, []byte("\n")) > maxLines {
		return Import{}, &source.Error{File: name, Reason: fmt.Sprintf("the file has more than the limit of %d lines", maxLines)}
	}
	r := &reader{file: name, names: names}
	r.flush()
	var notes []*source.Error
	if text := string(data); isRules(text) {
		_, err = r.Restore(text, func(n int) int { return n })
	} else {
		notes, err = script.Evaluate(text, name, r)
	}
	if err != nil {
		return Import{}, err
	}
	r.Notes = append(r.Notes, notes...)
	slices.SortStableFunc(r.Notes, func(a, b *source.Error) int { return cmp.Compare(a.Line, b.Line) })
	if r.unlisted > 0 {
		r.Notes = append(r.Notes, &source.Error{File: name, Reason: fmt.Sprintf("and %d more notes", r.unlisted)})
	}
	r.Document = r.document()
	return r.Import, nil
}

// isRules reports whether text can be read without a shell: it starts with an option and has no continued
// lines, or each line is ipvsadm with plain words.
func isRules(text string) bool {
	first := true
	for line := range strings.Lines(text) {
		line = strings.Trim(line, spaces+"\n")
		if line == "" || line[0] == '#' {
			continue
		}
		if first && line[0] == '-' {
			return !strings.Contains(text, "\\\n") && !strings.Contains(text, "\\\r\n")
		}
		first = false
		program, _, _ := strings.Cut(line, " ")
		if line[0] != '-' && path.Base(program) != "ipvsadm" || strings.ContainsAny(line, "$`\\\"';&|<>(){}") ||
			strings.Contains(program, "=") || strings.HasPrefix(text, "#!") && len(text) <= script.MaxSize {
			return false
		}
	}
	return true
}

// reader is the state of ReadImport.
type reader struct {
	Import
	file     string
	names    Names
	line     Line
	services services
	sync     ipvs.Sync
	iface    string // of the last sync daemon
	timeouts ipvs.Timeouts
	left     map[ipvs.ServiceKey]bool // services that the table refuses
	unlisted int                      // notes
}

func (r *reader) flush() {
	r.services, r.left = services{byKey: map[ipvs.ServiceKey]*service{}}, map[ipvs.ServiceKey]bool{}
}

func (r *reader) note(err error) {
	if len(r.Notes) >= maxNotes {
		r.unlisted++
		return
	}
	r.Notes = append(r.Notes, r.line.Mistake(r.file, err))
}

// Restore implements script.Table.
func (r *reader) Restore(rules string, number func(int) int) (ok bool, err error) {
	ok = true
	for line := range Lines(rules, r.names) {
		line.Number = number(line.Number)
		if ok, err = r.take(line); err != nil {
			break
		}
	}
	return ok, err
}

// Command implements script.Table. Its notes show the command after expansion.
func (r *reader) Command(number int, args []string) (bool, error) {
	line := Line{Number: number, Text: "ipvsadm " + strings.Join(args, " "), columns: make([]int, len(args))}
	column := len("ipvsadm ") + 1
	for i, arg := range args {
		line.columns[i] = column
		column += utf8.RuneCountInString(arg) + 1
	}
	p := parser{names: r.names, saved: true}
	line.Command, line.Err = p.parse(args)
	if line.Err == nil && line.Command.Verb == List {
		return r.services.byKey[line.Command.Service.Key] != nil, nil
	}
	return r.take(line)
}

// take applies a command, and returns whether it succeeds. The error is about a limit.
func (r *reader) take(line Line) (bool, error) {
	r.line = line
	err := line.Err
	if err == nil {
		for _, reason := range line.Command.Ineffective {
			r.note(errors.New(reason))
		}
		err = r.run(line.Command)
		if err := r.services.checkLimits(line.Command.Service.Key); err != nil {
			return false, line.Mistake(r.file, err)
		}
	} else {
		r.LeftOut++
		err = explain(line)
	}
	if err == nil {
		return true, nil
	}
	r.note(err)
	if r.LeftOut > maxNotes {
		return false, errors.Join(source.Join(r.Notes[:3]), line.Mistake(r.file, fmt.Errorf("more than the limit of %d commands are wrong", maxNotes)))
	}
	return false, nil
}

// explain returns the error of a line, with the cause where ipvsadm's own message hides it.
func explain(line Line) error {
	command, _, _ := strings.Cut(line.Text, "#")
	for _, c := range command {
		if c > unicode.MaxASCII {
			return fmt.Errorf("the character %U is not ASCII; type the line again with plain spaces, hyphens and quotes", c)
		}
	}
	if line.Err.Error() == tryHelp {
		return errors.New("not an ipvsadm command: the first option must be one such as -A or -a")
	}
	return line.Err
}

func (r *reader) run(c *Command) error {
	var err error
	switch {
	case c.Verb.hasService():
		return r.change(c)
	case c.Verb == Flush:
		if n := len(r.services.byKey); n > 0 {
			r.note(fmt.Errorf("this deletes the services of the commands before it (%d)", n))
		}
		r.flush()
		return nil
	case c.Verb == SetTimeouts:
		next := c.MergeTimeouts(r.timeouts)
		if err = next.Validate(); err == nil {
			r.timeouts = next
		}
	case c.Verb == StartDaemon:
		err = r.startDaemon(c.Daemon)
	default:
		r.note(fmt.Errorf("%s does not change the table", c.Verb))
		return nil
	}
	if err == nil {
		r.Taken++
	}
	return err
}

// change applies a change to a service or a real server.
func (r *reader) change(c *Command) error {
	key := c.Service.Key
	if r.left[key] && c.Verb.hasServer() {
		return nil // reported with its service
	}
	s := r.services.byKey[key]
	exists := s != nil && (!c.Verb.hasServer() || s.servers[c.Destination.Addr] != nil)
	adds, edits := c.Verb == AddService || c.Verb == AddServer, c.Verb == EditService || c.Verb == EditServer
	err := r.services.apply(c)
	switch {
	case err == nil:
		delete(r.left, key)
		if adds || edits {
			r.Taken++
		}
	case c.Verb == AddService && !exists:
		r.left[key] = true
		r.LeftOut++
		return fmt.Errorf("left out, with its real servers: %w", err)
	case adds && !exists, edits && exists:
		r.LeftOut++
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
		r.note(fmt.Errorf("set sync.interface to %s in the configuration of this host's agent", d.Interface))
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
	table := r.services.table()
	doc := table.Document()
	doc.Sync = nil
	for s := range table.Services() {
		if d, mixed := s.MixedFamilies(); mixed {
			r.sync.Disabled = true
			r.Notes = append(r.Notes, &source.Error{File: r.file, Path: s.Key.String(), Reason: fmt.Sprintf(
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
