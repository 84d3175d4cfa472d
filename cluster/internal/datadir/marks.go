package datadir

import (
	"encoding/json"
	"slices"
	"sort"

	"github.com/hashicorp/raft"
)

// maxSpans is the number of terms that a Store remembers beyond its log.
const maxSpans = 256

// spansKey is the key of those terms in raft.db.
var spansKey = []byte("dropped")

// A Mark identifies a log entry, and with it all entries before it. Index and term alone would not: a cluster whose disks
// were all set back uses them a second time.
type Mark struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// Written is when the leader made the entry, in Unix nanoseconds; 0: only a snapshot is left of it.
	Written int64 `json:"written,omitempty"`
}

// A span stands for the entries of one term that a snapshot has replaced. One leader wrote them, one after the other.
type span struct {
	Last  Mark  `json:"last"`
	Since int64 `json:"since"` // Mark.Written of the first
}

func (s span) covers(m Mark) bool {
	inTime := m.Written == 0 || s.Since <= m.Written && m.Written <= s.Last.Written
	return m.Term == s.Last.Term && m.Index <= s.Last.Index && inTime
}

// Mark returns that of the entry at index, or false if the log lacks it.
func (s *Store) Mark(index uint64) (Mark, bool) {
	var entry raft.Log
	if s.Read(index, &entry) != nil {
		return Mark{}, false
	}

	m := Mark{Index: index, Term: entry.Term}
	if !entry.AppendedAt.IsZero() {
		m.Written = entry.AppendedAt.UnixNano()
	}
	return m, true
}

// Has reports whether the log has the entry m, or had it before a snapshot. It is false if that is unknown.
func (s *Store) Has(m Mark) bool {
	if own, ok := s.Mark(m.Index); ok {
		return span{own, own.Written}.covers(m)
	}
	return slices.ContainsFunc(s.spans(), func(dropped span) bool { return dropped.covers(m) })
}

func (s *Store) spans() (list []span) {
	_ = s.view(func() error { // without them, Has proves less
		data, err := s.BoltStore.Get(spansKey)
		if err != nil {
			return err
		}
		return json.Unmarshal(data, &list)
	})
	return list
}

// noteDropped remembers the terms of the entries from first to last, if the log begins with them. A failure only makes
// Has prove less.
func (s *Store) noteDropped(first, last uint64) {
	if _, overwritten := s.Mark(first - 1); overwritten {
		return
	}

	list := s.spans()
	for next := first; next <= last; {
		begin, ok := s.Mark(next)
		if !ok {
			break
		}
		next += uint64(sort.Search(int(last-next+1), func(i int) bool {
			m, _ := s.Mark(next + uint64(i))
			return m.Term != begin.Term
		}))
		end, _ := s.Mark(next - 1)

		if n := len(list); n > 0 && list[n-1].Last.Term == end.Term {
			list[n-1].Last = end
		} else {
			list = append(list, span{end, begin.Written})
		}
	}

	data, _ := json.Marshal(list[max(0, len(list)-maxSpans):]) // only numbers
	_ = s.disk.watch("write "+LogName, len(data), func() error {
		return s.update(len(data), func() error { return s.BoltStore.Set(spansKey, data) })
	})
}
