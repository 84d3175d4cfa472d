package fsm

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// Newest returns State, or the result of ReadAhead as long as raft has applied less.
func (m *Machine) Newest() State {
	ahead := m.ahead.Load() // first: it is dropped only after the state has passed it
	s := m.State()
	if ahead != nil && ahead.index > s.index {
		return *ahead
	}
	return s
}

// ReadAhead applies the log up to index last to a copy of the state, which only Newest returns. The caller must
// know that raft will commit these entries. read may return raft.ErrLogNotFound for an entry that raft has
// dropped after a snapshot. On error, nothing has changed.
func (m *Machine) ReadAhead(last uint64, read func(index uint64, entry *raft.Log) error) error {
	m.applying.Lock() // raft drops only entries that the state has, so none can vanish unseen
	defer m.applying.Unlock()
	s, err := m.Newest().following(last, read)
	if err != nil {
		return err
	}
	m.ahead.Store(&s)
	m.onApply()
	return nil
}

// Foresee returns the state that the log up to index last would give, and changes nothing. For read, see ReadAhead.
func (m *Machine) Foresee(last uint64, read func(index uint64, entry *raft.Log) error) (State, error) {
	m.applying.Lock()
	defer m.applying.Unlock()
	return m.Newest().following(last, read)
}

// following returns the state after the entries up to last. s may still get another successor.
func (s State) following(last uint64, read func(index uint64, entry *raft.Log) error) (State, error) {
	if s.index >= last {
		return s, nil
	}
	// These are the slices that a successor extends in place.
	s.answers, s.stages = slices.Clip(s.answers), slices.Clone(s.stages)
	for i := range s.stages {
		s.stages[i].pieces = slices.Clip(s.stages[i].pieces)
	}
	other := New(nil)
	other.replace(s)
	for i := s.index + 1; i <= last; i++ {
		var entry raft.Log
		switch err := read(i, &entry); {
		case errors.Is(err, raft.ErrLogNotFound):
		case err != nil:
			return State{}, fmt.Errorf("read log entry %d: %w", i, err)
		case entry.Type == raft.LogCommand:
			s, _ = other.step(s, &entry)
		}
	}
	return s, nil
}
