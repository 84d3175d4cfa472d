package fsm

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Limits of the history. The table before the newest one is always in it, because a table has no
// more objects than maxKept.
const (
	maxHistory = 100                                     // revisions, including the current one
	maxKept    = ipvs.MaxServices + ipvs.MaxDestinations // objects that only earlier tables have
)

// Revision is an entry of the history: a table, and how it came about. It is immutable.
type Revision struct {
	Number     uint64          `json:"revision"`            // see State.Revision
	Difference ipvs.Difference `json:"difference,omitzero"` // from the previous table; zero if that was not kept
	Table      ipvs.Table      `json:"-"`

	// These fields are those of the command. Confirm becomes 0 when the change is confirmed.
	Time    time.Time    `json:"time,omitzero"`
	By      string       `json:"by,omitempty"`
	Node    string       `json:"node,omitempty"`
	Message string       `json:"message,omitempty"`
	Confirm ipvs.Seconds `json:"confirm,omitempty"`

	Restore bool `json:"restore,omitempty"` // a backup brought the table, and earlier revisions

	// kept counts the services and destinations that the history has held for all tables before this
	// one. The difference between two revisions is the cost of the tables in between.
	kept  int
	names ipvs.LocalNames // of Table
}

// History returns the newest revisions of the operator's table, oldest first. The last one is the
// current table. The history is empty below levelHistory, and until the first change after it.
func (s State) History() []*Revision { return s.history }

// Unconfirmed returns the newest revision if it is awaiting confirmation, and nil otherwise. The
// revision before it is in the history.
func (s State) Unconfirmed() *Revision {
	if n := len(s.history); n > 1 && s.history[n-1].Confirm > 0 {
		return s.history[n-1]
	}
	return nil
}

// record adds the table of s to its history. c produced it from the table of former.
func (s State) record(former State, c Command, d ipvs.Difference) State {
	if s.level < levelHistory {
		return s
	}
	history := s.history
	if len(history) == 0 {
		history = []*Revision{{Number: former.revision, Table: former.table}}
	}
	added := &Revision{
		Number: s.revision, Difference: d, Table: s.table, names: s.names,
		Time: c.Time, By: c.By, Node: c.Node, Message: c.Message, Confirm: c.Confirm,
	}
	_, added.Restore = c.Request.(restore)
	added.kept = history[len(history)-1].kept + onlyIn(former.table, s.table)
	for len(history) == maxHistory || added.kept-history[0].kept > maxKept {
		history = history[1:]
	}
	s.history = slices.Concat(history, []*Revision{added})
	return s
}

// onlyIn counts the services of a that b lacks or has in a different form, and their destinations.
func onlyIn(a, b ipvs.Table) int {
	n := 0
	for have, other := range ipvs.Unshared(a, b) {
		if have != nil && (other == nil || !have.Equal(other)) {
			n += 1 + len(have.Destinations)
		}
	}
	return n
}

// historySection writes the revisions, newest first. The table of the newest one is the table of the
// state. Every other table is written as its difference from the next newer one.
var historySection = section{
	head: func(s State, head *snapshotHead) { head.History = len(s.history) },
	write: func(s State, enc *json.Encoder) error {
		newer := s.table
		for _, r := range slices.Backward(s.history) {
			if err := writeRevision(enc, r, newer); err != nil {
				return err
			}
			newer = r.Table
		}
		return nil
	},
	read: func(s *State, head snapshotHead, lines *lineReader) error {
		if head.History < 0 || head.History > maxHistory {
			return fmt.Errorf("line 1: %d revisions, the limit is %d", head.History, maxHistory)
		}
		newer := s.table
		for range head.History {
			r, err := readRevision(lines, newer)
			if err != nil {
				return err
			}
			s.history = append(s.history, r)
			newer = r.Table
		}
		slices.Reverse(s.history)
		for i := 1; i < len(s.history); i++ {
			before := s.history[i-1]
			s.history[i].kept = before.kept + onlyIn(before.Table, s.history[i].Table)
		}
		return nil
	},
}

// snapshotRevision is the first line of a revision. One line follows for each service that the next
// newer table lacks or has in a different form.
type snapshotRevision struct {
	Revision
	Changes  []ipvs.Change `json:"changes,omitempty"` // of settings, and deletions of services
	Services int           `json:"services,omitempty"`
}

func writeRevision(enc *json.Encoder, r *Revision, newer ipvs.Table) error {
	written := snapshotRevision{Revision: *r, Changes: ipvs.Diff(newer.WithoutServices(), r.Table.WithoutServices())}
	var services []*ipvs.Service
	for have, want := range ipvs.Unshared(newer, r.Table) {
		switch {
		case want == nil:
			written.Changes = append(written.Changes, ipvs.Change{Op: ipvs.DeleteService, Key: have.Key})
		case have == nil || !have.Equal(want):
			services = append(services, want)
		}
	}
	written.Services = len(services)
	if err := enc.Encode(written); err != nil {
		return err
	}
	for _, s := range services {
		if err := enc.Encode(s); err != nil {
			return err
		}
	}
	return nil
}

// readRevision returns a revision whose table shares its other services with newer.
func readRevision(lines *lineReader, newer ipvs.Table) (*Revision, error) {
	var written snapshotRevision
	if err := lines.next(&written); err != nil {
		return nil, err
	}
	if written.Services < 0 || written.Services > ipvs.MaxServices {
		return nil, fmt.Errorf("line %d: %d services, the limit is %d", lines.number, written.Services, ipvs.MaxServices)
	}
	changes := written.Changes
	for range written.Services {
		var s ipvs.Service
		if err := lines.next(&s); err != nil {
			return nil, err
		}
		if newer.Service(s.Key) != nil {
			changes = append(changes, ipvs.Change{Op: ipvs.DeleteService, Key: s.Key})
		}
		destinations := s.Destinations
		s.Destinations = nil
		changes = append(changes, ipvs.Change{Op: ipvs.AddService, Key: s.Key, Service: &s})
		for i := range destinations {
			changes = append(changes, ipvs.Change{Op: ipvs.AddDestination, Key: s.Key, Destination: &destinations[i]})
		}
	}
	r := written.Revision
	var err error
	if r.Table, err = newer.Apply(changes...); err != nil {
		return nil, fmt.Errorf("line %d: the table of revision %d: %w", lines.number, r.Number, err)
	}
	return &r, nil
}
