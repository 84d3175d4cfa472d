package fsm

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxLocalNames bounds the local names of all teams together.
const maxLocalNames = 10_000

// LocalNames returns the names that limited callers have taken from others.
func (s State) LocalNames() ipvs.LocalNames { return s.names }

// namesAfter returns the local names of the table that c has made.
func (s State) namesAfter(c Command, table ipvs.Table) ipvs.LocalNames {
	r, undoes := c.Request.(Rollback)
	if !undoes {
		return s.names.Following(s.table, table, c.Team)
	}
	to := s.history[slices.IndexFunc(s.history, func(h *Revision) bool { return h.Number == r.To })]
	if len(c.Only) == 0 {
		return to.names
	}
	return s.names.Following(s.table, table, c.Team, to.names.Following(to.Table, table, nil)...)
}

// nameChange is a local name that a revision has added or removed. The oldest revision adds all that it has.
type nameChange struct {
	ipvs.LocalName
	Revision uint64 `json:"revision"`
}

func (s State) nameChanges() (changes []nameChange) {
	var older ipvs.LocalNames
	for _, r := range s.history {
		for _, n := range older.Toggled(r.names) {
			changes = append(changes, nameChange{n, r.Number})
		}
		older = r.names
	}
	return changes
}

// namesSection writes a line for each nameChange. The local names of the state are those of its newest revision.
var namesSection = section{
	head:  func(s State, head *snapshotHead) { head.Names = len(s.nameChanges()) },
	write: func(s State, enc *json.Encoder) error { return writeLines(enc, slices.Values(s.nameChanges())) },
	read: func(s *State, head snapshotHead, lines *lineReader) error {
		changes := map[uint64]ipvs.LocalNames{}
		for range head.Names {
			var c nameChange
			if err := lines.next(&c); err != nil {
				return err
			}
			changes[c.Revision] = append(changes[c.Revision], c.LocalName)
		}
		for _, r := range s.history {
			s.names = s.names.Toggled(changes[r.Number])
			r.names = s.names
		}
		return nil
	},
}

func drainsScope(d ipvs.Drain) bool { return d.Only != "" }

// Split returns what stands for a drain for a scope: one drain for each service that has had the server since the drain
// began, as far as the history tells. A drain outlasts a table that lacks its server.
func (s State) Split(d ipvs.Drain) (parts []ipvs.Drain) {
	var services []ipvs.ServiceKey
	history := s.revisions()
	first := len(history) - 1
	for first > 0 && !history[first].Time.Before(d.Since) {
		first--
	}
	for i, r := range history { // such a Since names its revision, whatever the clocks of later writers say
		if d.Since.Sub(r.Time) == time.Nanosecond {
			first = i
		}
	}
	older := history[first].Table
	for _, r := range history[first:] {
		edited := r.Table.EditedLists(older)
		for i, k := range services {
			services[i] = cmp.Or(edited[k], k)
		}
		services = append(services, r.Table.Covered(d.Target())...)
		slices.SortFunc(services, ipvs.ServiceKey.Compare)
		services, older = slices.Compact(services), r.Table
	}
	// A deadline counts from the exact beginning.
	if !d.Deadline.Set {
		d.Since = d.Since.Truncate(time.Second)
	}
	for _, k := range services {
		d.Service, d.Only = k, ""
		parts = append(parts, d)
	}
	return parts
}

// hasTeams reports whether a part of s needs levelTeams.
func (s State) hasTeams() bool {
	drains := s.effective.Drains().List()
	return len(s.nameChanges()) > 0 || len(drains) > ipvs.MaxDrains || slices.ContainsFunc(drains, drainsScope)
}
