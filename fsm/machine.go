package fsm

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Machine holds the current State and implements raft.FSM. Only raft and Adopt change the state.
// All methods are safe for concurrent use.
type Machine struct {
	onApply func()
	state   atomic.Pointer[State]
	ahead   atomic.Pointer[State] // see ReadAhead; nil once state has passed it
	raised  chan struct{}         // size 1; see Raised
	digests digester

	applying sync.Mutex        // held while the state changes; guards known and passed
	known    map[string]answer // state.answers by id
	passed   checkpoints

	mu       sync.Mutex
	advanced chan struct{} // closed at the next change of state; nil if no call to Wait needs it
}

var _ raft.BatchingFSM = (*Machine)(nil)

// New returns a machine in the zero state. It calls onApply after each change of State, on
// the goroutine that made it; onApply must not block, and may be nil.
func New(onApply func()) *Machine {
	if onApply == nil {
		onApply = func() {}
	}
	m := &Machine{onApply: onApply, known: map[string]answer{}, raised: make(chan struct{}, 1)}
	m.state.Store(&State{})
	return m
}

// State returns the current state.
func (m *Machine) State() State { return *m.state.Load() }

// Raised returns a channel, for one reader, that receives a value after the level has changed.
func (m *Machine) Raised() <-chan struct{} { return m.raised }

// Wait returns nil when State().Index() has reached index, or ctx's error. index must be the
// index of a command: raft does not pass its own entries to the machine.
func (m *Machine) Wait(ctx context.Context, index uint64) error {
	for {
		advanced := m.nextAdvance()
		have := m.State().Index()
		if have >= index {
			return nil
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return fmt.Errorf("wait for log index %d (this node has applied %d): %w", index, have, ctx.Err())
		}
	}
}

func (m *Machine) nextAdvance() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.advanced == nil {
		m.advanced = make(chan struct{})
	}
	return m.advanced
}

// publish makes s the current state, and wakes Wait and the owner of onApply.
func (m *Machine) publish(s State) {
	if m.state.Swap(&s).level != s.level {
		select {
		case m.raised <- struct{}{}:
		default:
		}
	}
	if ahead := m.ahead.Load(); ahead != nil && ahead.index < s.index {
		m.ahead.Store(nil)
	}
	m.mu.Lock()
	if m.advanced != nil {
		close(m.advanced)
		m.advanced = nil
	}
	m.mu.Unlock()
	m.onApply()
}

// Apply applies one log entry and returns the encoded Result, a []byte.
func (m *Machine) Apply(log *raft.Log) any { return m.ApplyBatch([]*raft.Log{log})[0] }

// ApplyBatch applies log entries in order and returns the encoded Result of each
// command.
func (m *Machine) ApplyBatch(logs []*raft.Log) []any {
	m.applying.Lock()
	defer m.applying.Unlock()
	responses := make([]any, len(logs))
	s := m.State()
	for i, log := range logs {
		if log.Type != raft.LogCommand {
			continue
		}
		m.passed.leave(s, log.Index)
		var result Result
		s, result = m.step(s, log)
		responses[i] = result.Encode()
	}
	m.publish(s)
	return responses
}

// step applies one command and keeps known equal to the state's answers. It turns a panic
// into a rejection: the command would otherwise crash every replica, and again at each restart.
// All replicas reject the command alike, since step depends only on the state and the entry.
func (m *Machine) step(s State, log *raft.Log) (next State, result Result) {
	defer func() {
		if r := recover(); r != nil {
			next = s
			next.index = log.Index
			result = Result{Revision: s.revision, Index: log.Index, Rejected: reject(Invalid, fmt.Errorf("the command cannot be applied (please report this as a bug): %v", r))}
		}
	}()
	next, result = s.apply(log.Index, log.Data, m.known)
	if added := len(next.answers); added > 0 && next.answers[added-1].result.Index == log.Index {
		if len(s.answers) == maxAnswers {
			delete(m.known, s.answers[0].id)
		}
		a := next.answers[added-1]
		m.known[a.id] = a
	}
	return next, result
}

// Snapshot captures the current state. It copies only the State value, not its content.
func (m *Machine) Snapshot() (raft.FSMSnapshot, error) { return snapshot{m.State()}, nil }

// Restore replaces the state with a snapshot and closes r. On error, the state is
// unchanged.
func (m *Machine) Restore(r io.ReadCloser) error {
	defer r.Close()
	s, err := readSnapshot(r)
	if err != nil {
		return fmt.Errorf("restore the snapshot: %w", err)
	}
	m.applying.Lock()
	defer m.applying.Unlock()
	m.replace(s)
	return nil
}

// Adopt replaces a wrong state with a snapshot from another replica, while raft keeps applying
// entries. The index stays the same: Adopt waits until this machine has reached the snapshot, and
// applies the entries since then once more. read returns them. On error, the state is unchanged.
func (m *Machine) Adopt(ctx context.Context, snapshot io.Reader, read func(index uint64, entry *raft.Log) error) error {
	other := New(nil)
	if err := other.Restore(io.NopCloser(snapshot)); err != nil {
		return err
	}
	if err := m.Wait(ctx, other.State().index); err != nil {
		return err
	}
	m.applying.Lock()
	defer m.applying.Unlock()
	for i := other.State().index + 1; i <= m.State().index; i++ {
		var entry raft.Log
		if err := read(i, &entry); err != nil {
			return fmt.Errorf("read log entry %d, which the snapshot lacks: %w", i, err)
		}
		other.Apply(&entry)
	}
	if wrong := m.ahead.Load(); wrong != nil {
		ahead, err := other.State().following(wrong.index, read)
		if err != nil {
			return err
		}
		m.ahead.Store(&ahead)
	}
	m.replace(other.State())
	return nil
}

// replace publishes a state that does not follow from the current one.
func (m *Machine) replace(s State) {
	m.passed.states, m.passed.replaced = nil, true
	m.known = make(map[string]answer, len(s.answers))
	for _, a := range s.answers {
		m.known[a.id] = a
	}
	m.publish(s)
}

type snapshot struct{ state State }

// Persist writes the snapshot. Raft calls Apply concurrently.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if err := writeSnapshot(sink, s.state); err != nil {
		_ = sink.Cancel()
		return fmt.Errorf("write the snapshot: %w", err)
	}
	return sink.Close()
}

// Release does nothing: the garbage collector frees the state.
func (s snapshot) Release() {}
