package replica

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// logPoll is the pause between two looks at a log that is not open yet.
const logPoll = 50 * time.Millisecond

// storedState keeps the last result of Replica.Stored, because a log may have thousands of entries to apply.
type storedState struct {
	reading sync.Mutex // lets callers share that work
	last    atomic.Pointer[foreseen]
}

// foreseen is the state after a log whose last command has that index and term.
type foreseen struct {
	index, term uint64
	state       fsm.State
}

// noteCaughtUp records that State is worth showing, and frees the second copy of the table that Stored has made.
func (r *Replica) noteCaughtUp() {
	r.caughtUp.Store(true)
	r.stored.last.Store(nil)
}

// OnlyStored reports whether a member in that state has no better table than Stored: no leader has told this run what is
// committed, or none ever will.
func (r *Replica) OnlyStored(state cluster.State) bool {
	return state.ClusterID != "" && state.Leader == "" && (!r.caughtUp.Load() || state.Recovery != "")
}

// Stored returns the state after this node's whole log, which is what a recovery would keep. It has every change that
// this node has acknowledged, and perhaps some that will never be committed, so it is only for the operator's eyes.
// It is empty until the node has opened its log.
func (r *Replica) Stored() (fsm.State, error) {
	r.stored.reading.Lock()
	defer r.stored.reading.Unlock()

	last, read := r.node.Log()
	if read == nil {
		return fsm.State{}, nil
	}

	// A leader may overwrite the entry, and a snapshot may replace it.
	var end raft.Log
	if f := r.stored.last.Load(); read(last, &end) == nil && f != nil && f.index == last && f.term == end.Term {
		return f.state, nil
	}

	state, err := r.machine.Foresee(last, read)
	if err != nil {
		return fsm.State{}, fmt.Errorf("read the table from the log of %s: %w", r.name, err)
	}
	r.stored.last.Store(&foreseen{last, end.Term, state})
	return state, nil
}

// readStored returns Stored, and marks the answer to the request in ctx.
func (r *Replica) readStored(ctx context.Context) (fsm.State, error) {
	r.awaitLog(ctx)
	state, err := r.Stored()
	if err != nil {
		return state, err
	}
	if state.Index() == 0 {
		return state, errNoTable()
	}

	api.NoteOutdated(ctx)
	return state, nil
}

// awaitLog waits briefly for a node that is starting. It opens its log only when the others have answered, or have had their time.
func (r *Replica) awaitLog(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()

	for {
		if _, read := r.node.Log(); read != nil || !notify.Sleep(ctx, logPoll) {
			return
		}
	}
}

// errNoTable says that the table is unknown, which is not the same as empty.
func errNoTable() error {
	return api.NewProblem(api.NoLeader, "this node has no table yet: it has not read one from its disk or from a leader since it started, or nothing was ever written")
}
