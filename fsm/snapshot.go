package fsm

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"iter"

	"github.com/ipvs-ha/ipvs-ha/internal/strictjson"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A snapshot consists of lines of JSON: a head, one line for each service, one for each
// answer, the lines of each section, and the SHA-256 of all lines before it.

// maxLine bounds a line in bytes: a service with MaxServiceDestinations
// destinations, each with a name and a comment, fits.
const maxLine = 32 << 20

// section is a part of the state in a snapshot; see sections.
type section struct {
	head  func(s State, head *snapshotHead)                          // sets the section's fields of the first line
	write func(s State, enc *json.Encoder) error                     // writes the section's lines; nil if it has none
	read  func(s *State, head snapshotHead, lines *lineReader) error // checks the fields and reads the lines; s has its table
}

func writeLines[T any](enc *json.Encoder, values iter.Seq[T]) error {
	for v := range values {
		if err := enc.Encode(v); err != nil {
			return err
		}
	}
	return nil
}

// snapshotHead is the first line. A field of a section must be left out at its default: an
// older release then reads any snapshot that does not need the section.
type snapshotHead struct {
	V        int            `json:"v"`
	Revision uint64         `json:"revision"`
	Index    uint64         `json:"index"`
	Services int            `json:"services"`
	Answers  int            `json:"answers"`
	Stages   int            `json:"stages,omitempty"`
	Sync     *ipvs.Sync     `json:"sync,omitempty"`
	Timeouts *ipvs.Timeouts `json:"timeouts,omitempty"`
	VIPs     *ipvs.VIPs     `json:"vips,omitempty"`
	Groups   ipvs.Groups    `json:"groups,omitempty"`
	Checks   ipvs.Checks    `json:"checks,omitempty"`

	Level     int        `json:"level,omitempty"`
	Directors []Director `json:"directors,omitempty"`
	Term      uint64     `json:"term,omitempty"`     // of the newest Report
	Verdicts  int        `json:"verdicts,omitempty"` // services with a verdict
	Drains    int        `json:"drains,omitempty"`   // drained servers
	History   int        `json:"history,omitempty"`  // revisions
	Tokens    int        `json:"tokens,omitempty"`
	Ahead     uint64     `json:"ahead,omitempty"` // see State.Revision

	Slots storedSlots    `json:"slots,omitzero"`
	Lists ipvs.ListMarks `json:"lists,omitzero"`
	Names int            `json:"names,omitempty"` // local names

	Deleted int `json:"deleted,omitempty"` // servers

	PersistentClients ipvs.PersistentClients `json:"persistent_clients,omitempty"`
}

type snapshotAnswer struct {
	ID     string `json:"id"`
	SHA256 string `json:"sha256"`
	Result
}

type snapshotSum struct {
	SHA256 string `json:"sha256"`
}

func writeSnapshot(w io.Writer, s State) error {
	buffered := bufio.NewWriterSize(w, 64<<10)
	h := sha256.New()
	if err := s.encode(io.MultiWriter(buffered, h)); err != nil {
		return err
	}
	if err := json.NewEncoder(buffered).Encode(snapshotSum{hex.EncodeToString(h.Sum(nil))}); err != nil {
		return err
	}
	return buffered.Flush()
}

// encode writes all lines except the last.
func (s State) encode(w io.Writer) error {
	enc := json.NewEncoder(w)
	doc := s.table.Settings()
	head := snapshotHead{
		V: Version, Revision: s.revision, Index: s.index, Ahead: s.ahead, Services: s.table.Len(), Answers: len(s.answers),
		Sync: doc.Sync, Timeouts: doc.Timeouts, VIPs: doc.VIPs, Groups: doc.Groups, Checks: doc.Checks, PersistentClients: doc.PersistentClients,
	}
	for _, section := range sections {
		section.head(s, &head)
	}
	if err := enc.Encode(head); err != nil {
		return err
	}
	for service := range s.table.Services() {
		if err := enc.Encode(service); err != nil {
			return err
		}
	}
	for _, a := range s.answers {
		if err := enc.Encode(snapshotAnswer{ID: a.id, SHA256: a.sum.String(), Result: a.result}); err != nil {
			return err
		}
	}
	for _, section := range sections {
		if section.write == nil {
			continue
		}
		if err := section.write(s, enc); err != nil {
			return err
		}
	}
	return nil
}

// readSnapshot returns a state only if all lines can be read and the checksum matches.
func readSnapshot(r io.Reader) (State, error) {
	lines := lineReader{scanner: bufio.NewScanner(r), hash: sha256.New()}
	lines.scanner.Buffer(nil, maxLine)
	head, err := lines.head()
	if err != nil {
		return State{}, err
	}
	doc := ipvs.Document{Sync: head.Sync, Timeouts: head.Timeouts, VIPs: head.VIPs, Groups: head.Groups, Checks: head.Checks, PersistentClients: head.PersistentClients}
	for range head.Services {
		var s ipvs.Service
		if err := lines.next(&s); err != nil {
			return State{}, err
		}
		doc.Services = append(doc.Services, s)
	}
	state := State{index: head.Index, ahead: head.Ahead}
	for range head.Answers {
		a, err := lines.answer()
		if err != nil {
			return State{}, err
		}
		state.answers = append(state.answers, a)
	}
	table, invalid := doc.Table() // a wrong checksum is reported first, because it is the cause
	state = state.withTable(table, Command{})
	for _, section := range sections {
		if err := section.read(&state, head, &lines); err != nil {
			return State{}, err
		}
	}
	if err := lines.sum(); err != nil {
		return State{}, err
	}
	if invalid != nil {
		return State{}, fmt.Errorf("the table is not valid: %w", invalid)
	}
	state.revision = head.Revision
	return state, nil
}

// lineReader decodes lines, counts them and computes their checksum.
type lineReader struct {
	scanner *bufio.Scanner
	hash    hash.Hash
	number  int
}

// next decodes the next line into v. Unknown fields are errors.
func (l *lineReader) next(v any) error {
	l.number++
	if !l.scanner.Scan() {
		if err := l.scanner.Err(); err != nil {
			return fmt.Errorf("line %d: %w", l.number, err)
		}
		return fmt.Errorf("line %d: %w", l.number, io.ErrUnexpectedEOF)
	}
	l.hash.Write(l.scanner.Bytes())
	l.hash.Write([]byte{'\n'})
	if err := strictjson.Decode(l.scanner.Bytes(), v); err != nil {
		return fmt.Errorf("line %d: %w", l.number, err)
	}
	return nil
}

func (l *lineReader) head() (snapshotHead, error) {
	var head snapshotHead
	err := l.next(&head)
	if err := checkRelease("snapshot", l.scanner.Bytes()); err != nil {
		return head, err
	}
	switch {
	case err != nil:
	case head.V != Version:
		err = fmt.Errorf("line 1: format version %d: %w", head.V, errors.ErrUnsupported)
	case head.Services < 0 || head.Services > ipvs.MaxServices:
		err = fmt.Errorf("line 1: %d services, the limit is %d", head.Services, ipvs.MaxServices)
	case head.Answers < 0 || head.Answers > maxAnswers:
		err = fmt.Errorf("line 1: %d answers, the limit is %d", head.Answers, maxAnswers)
	case head.Revision > head.Index+head.Ahead:
		err = fmt.Errorf("line 1: revision %d is above index %d", head.Revision, head.Index)
	}
	return head, err
}

func (l *lineReader) answer() (answer, error) {
	var written snapshotAnswer
	if err := l.next(&written); err != nil {
		return answer{}, err
	}
	sum, err := l.digest(written.SHA256)
	return answer{id: written.ID, sum: sum, result: written.Result}, err
}

func (l *lineReader) digest(text string) (digest, error) {
	sum, err := hex.DecodeString(text)
	if err != nil || len(sum) != sha256.Size {
		return digest{}, fmt.Errorf("line %d: %q is not a SHA-256", l.number, text)
	}
	return digest(sum), nil
}

// sum reads the last line, which must hold the checksum of the lines before it.
func (l *lineReader) sum() error {
	have := hex.EncodeToString(l.hash.Sum(nil))
	var written snapshotSum
	if err := l.next(&written); err != nil {
		return err
	}
	if written.SHA256 != have {
		return errors.New("the checksum does not match: the snapshot is damaged")
	}
	if l.scanner.Scan() || l.scanner.Err() != nil {
		return errors.New("unexpected data after the end")
	}
	return nil
}
