package fsm

import (
	"encoding/json"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// maxLocalNames bounds the local names of all teams together.
const maxLocalNames = 10_000

// LocalNames returns the names that limited callers have taken from others.
func (s State) LocalNames() ipvs.LocalNames { return s.names }

// namesSection writes a line for each local name.
var namesSection = section{
	head:  func(s State, head *snapshotHead) { head.Names = len(s.names) },
	write: func(s State, enc *json.Encoder) error { return writeLines(enc, slices.Values(s.names)) },
	read: func(s *State, head snapshotHead, lines *lineReader) error {
		for range head.Names {
			var n ipvs.LocalName
			if err := lines.next(&n); err != nil {
				return err
			}
			s.names = append(s.names, n)
		}
		return nil
	},
}

func drainsScope(d ipvs.Drain) bool { return d.Only != "" }

// hasTeams reports whether a part of s needs levelTeams.
func (s State) hasTeams() bool {
	drains := s.effective.Drains().List()
	return len(s.names) > 0 || len(drains) > ipvs.MaxDrains || slices.ContainsFunc(drains, drainsScope)
}
