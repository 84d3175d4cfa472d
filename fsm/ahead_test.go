package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"
)

// A tail is a log. Entry 0 does not exist, and nil is an entry that raft has dropped.
type tail [][]byte

func (l tail) entry(i uint64) *raft.Log { return &raft.Log{Index: i, Data: l[i]} }

func (l tail) read(i uint64, to *raft.Log) error {
	if l[i] == nil {
		return raft.ErrLogNotFound
	}
	*to = *l.entry(i)
	return nil
}

func edits(t *testing.T, n int) tail {
	l := tail{nil}
	for i := range n {
		l = append(l, encode(t, edit(fmt.Sprint(i), addService(i, "rr"))))
	}
	return l
}

// Raft and ReadAhead take turns on one log, which has every kind of command and a table in parts.
func TestReadAheadForeseesRaft(t *testing.T) {
	parts := entries(t, Command{ID: "large", Request: Replace(*largeDocument(1))}, smallest)
	rapid.Check(t, func(t *rapid.T) {
		commands := rapid.SliceOfN(rapid.Custom(drawCommand), 1, 30).Draw(t, "commands")
		l := slices.Insert(append(tail{nil}, commands...), rapid.IntRange(1, len(commands)).Draw(t, "at"), parts...)
		plain := New(nil)
		states := []State{{}}
		for i := uint64(1); i < uint64(len(l)); i++ {
			l[i] = append([]byte{}, l[i]...) // not nil
			plain.Apply(l.entry(i))
			states = append(states, plain.State())
		}
		m, last := New(nil), uint64(len(l)-1)
		for applied, read := uint64(0), uint64(0); applied < last; {
			if rapid.Bool().Draw(t, "raft") {
				applied++
				m.Apply(l.entry(applied))
			} else {
				to := rapid.Uint64Range(0, last).Draw(t, "to")
				err := m.ReadAhead(to, func(i uint64, entry *raft.Log) error {
					if i <= max(applied, read) {
						t.Fatalf("entry %d is read again", i)
					}
					return l.read(i, entry)
				})
				if err != nil {
					t.Fatal(err)
				}
				read = max(read, to)
			}
			saved, _ := m.Snapshot()
			if want := states[applied]; saved.(snapshot).state.Hash() != want.Hash() || !slices.Contains(m.Digests(), digestFromScratch(want)) {
				t.Fatalf("the snapshot or the digest is not that of entry %d", applied)
			}
			if want := states[max(applied, read)]; m.Newest().Hash() != want.Hash() {
				t.Fatalf("readers have entry %d, want the state of entry %d", m.Newest().index, want.index)
			}
		}
	})
}

// Readers of the copy would otherwise race with raft.
func TestReadAheadSharesNoRoomWithRaft(t *testing.T) {
	l := append(edits(t, 3), entries(t, Command{ID: "large", Request: Replace(*largeDocument(1))}, smallest)[:4]...)
	l = append(l, encode(t, edit("last", addService(9, "rr"))))
	m := New(nil)
	for i := range uint64(6) {
		m.Apply(l.entry(i + 1))
	}
	if err := m.ReadAhead(8, l.read); err != nil {
		t.Fatal(err)
	}
	s, ahead := m.State(), m.Newest()
	if &s.answers[0] == &ahead.answers[0] || &s.stages[0].pieces[0] == &ahead.stages[0].pieces[0] {
		t.Error("the copy has written into raft's slices")
	}
}

func TestReadAheadWithAnIncompleteLog(t *testing.T) {
	l, m, broken := edits(t, 3), New(nil), errors.New("broken")
	l[2] = nil
	if err := m.ReadAhead(3, func(uint64, *raft.Log) error { return broken }); !errors.Is(err, broken) || m.Newest().index != 0 {
		t.Errorf("an unreadable entry: %v, index %d", err, m.Newest().index)
	}
	if err := m.ReadAhead(3, l.read); err != nil || m.Newest().Table().Len() != 2 {
		t.Errorf("a dropped entry: %v, %d services", err, m.Newest().Table().Len())
	}
}

func TestReadAheadOutlastsARepairAndARestore(t *testing.T) {
	l, right, wrong := edits(t, 4), New(nil), New(nil)
	right.Apply(l.entry(1))
	var first strings.Builder
	if err := writeSnapshot(&first, right.State()); err != nil {
		t.Fatal(err)
	}
	right.ApplyBatch([]*raft.Log{l.entry(2), l.entry(3), l.entry(4)})
	wrong.Apply(l.entry(2))
	err := errors.Join(wrong.ReadAhead(4, l.read), wrong.Adopt(t.Context(), strings.NewReader(first.String()), l.read))
	if err != nil || wrong.State().index != 2 || wrong.Newest().Hash() != right.State().Hash() {
		t.Errorf("after a repair: %v, index %d, readers have %d services", err, wrong.State().index, wrong.Newest().Table().Len())
	}
	// A recovery restores the last snapshot before it applies the log.
	err = errors.Join(right.ReadAhead(4, l.read), right.Restore(readCloser{strings.NewReader(first.String())}))
	if err != nil || right.State().index != 1 || right.Newest().index != 4 {
		t.Errorf("after a restore: %v, index %d, readers have %d", err, right.State().index, right.Newest().index)
	}
}
