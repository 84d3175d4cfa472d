package agent

import (
	"context"
	"log/slog"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/metrics"
)

const (
	catchUpTimeout = 5 * time.Second        // for one attempt to reach the leader's index
	catchUpRetry   = 200 * time.Millisecond // between attempts
)

// A replica is this node's copy of the replicated state, with the means to read and change the state of the
// cluster. It answers API requests for the table.
type replica struct {
	name     string // of this node
	log      *slog.Logger
	recorder *metrics.Recorder // of Write
	machine  *fsm.Machine
	node     *cluster.Node // set before any part runs
	changed  notify.Change // the replicated state, or what this node knows of the cluster
	staging  chan struct{} // size 1: full while a large write is being proposed
}

func newReplica(name string, log *slog.Logger) *replica {
	r := &replica{name: name, log: log, staging: make(chan struct{}, 1)}
	r.machine = fsm.New(r.changed.Tell)
	return r
}

// catchUp waits until this node has heard from a leader and has applied all entries that
// were committed by then. It returns false if ctx ends first.
func (r *replica) catchUp(ctx context.Context) bool {
	for r.tryCatchUp(ctx) != nil {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(catchUpRetry):
		}
	}
	return true
}

func (r *replica) tryCatchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	index, err := r.node.ReadIndex(ctx)
	if err != nil {
		return err
	}
	return r.machine.Wait(ctx, index)
}
