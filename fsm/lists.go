package fsm

import (
	"errors"
	"maps"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The table chooses the firewall marks of its port lists, alike on all replicas. Its document form lacks them, so
// snapshots and digests have them beside it.

// listsSection keeps the marks in the first line of a snapshot.
var listsSection = section{
	head: func(s State, head *snapshotHead) { head.Lists = s.table.ListMarks() },
	read: func(s *State, head snapshotHead, _ *lineReader) error {
		if *s = s.withListMarks(head.Lists); s.table.Len() > 0 && !s.table.ListMarks().Equal(head.Lists) {
			return errors.New("line 1: the marks do not fit the port lists of the table")
		}
		return nil
	},
}

// withListMarks returns s with other marks, at the same revision.
func (s State) withListMarks(m ipvs.ListMarks) State {
	s.table = s.table.WithListMarks(m)
	s.effective = s.effective.WithTable(s.table)
	return s
}

// restoredMarks returns the marks for next, which a backup of saved has made of current. A list that is in use keeps its
// mark. The others get those of the backup, which the kernels of a rebuilt cluster may still have.
func restoredMarks(current, saved, next ipvs.Table) ipvs.ListMarks {
	m := ipvs.ListMarks{Marks: map[ipvs.ServiceKey]uint32{}, Last: max(current.ListMarks().Last, saved.ListMarks().Last)}
	inUse := slices.Collect(maps.Values(current.ListMarks().Marks))
	for k, mark := range next.Lists() {
		if slices.Contains(inUse, mark) {
			m.Marks[k] = mark
		} else if mark = saved.ListMark(k); !slices.Contains(inUse, mark) {
			m.Marks[k] = mark
		}
	}
	return m
}

// translates reports whether the document form of s, which may be nil, needs levelNAT.
func translates(s *ipvs.Service) bool { return s != nil && (s.Key.IsList() || !s.SNAT.IsZero()) }

// namesList reports whether the document form of s needs levelNAT.
func namesList(s ipvs.Scope) bool {
	return slices.ContainsFunc(s, func(a ipvs.Area) bool { return a.Service.IsList() })
}

func drainsList(d ipvs.Drain) bool { return d.Service.IsList() }

// hadNAT reports whether a part of s that a backup has needs levelNAT.
func (s State) hadNAT() bool {
	return slices.ContainsFunc(s.revisions(), func(r *Revision) bool { return r.Table.UsesSNAT() || r.Table.UsesPortLists() }) ||
		slices.ContainsFunc(s.tokens, func(t Token) bool { return namesList(t.Only) }) ||
		slices.ContainsFunc(s.effective.Drains().List(), drainsList)
}
