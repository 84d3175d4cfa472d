package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	auditInterval = 2 * time.Second // shorter than the time for which a started node reports the lowest fitness
	repairTimeout = time.Minute
	repairPause   = 30 * time.Second // between automatic repairs, so that a difference that returns is seen

	streamState = "cluster/state" // a snapshot of the current state
)

// Divergence returns nil unless this node's state is wrong or in doubt. It is cheap. The result must not
// be modified.
func (n *Node) Divergence() *Divergence { return n.auditor.found.Load() }

// Repair replaces the state of the member nameOrID with that of the member from. Any member may call
// it. Errors match ErrNotFound, ErrRefused or ErrUnknown.
func (n *Node) Repair(ctx context.Context, nameOrID, from string) error {
	_, e, err := n.raft.find(nameOrID)
	switch {
	case err != nil:
	case e.ID == n.id:
		err = n.auditor.answerRepair(ctx, from)
	default:
		_, err = n.requests.Do(ctx, e.ID, e.Address, peer.Request{Method: methodRepair, Body: []byte(from)})
		if errors.Is(err, peer.ErrNotSent) {
			err = fmt.Errorf("%w: %w", ErrRefused, unreachable(err))
		} else if err != nil && peer.Code(err) == "" {
			err = fmt.Errorf("%w: %w", ErrUnknown, err)
		}
	}
	if err != nil {
		return fmt.Errorf("repair %s: %w", nameOrID, err)
	}
	return nil
}

// An auditor compares this node's state with those of the other members, and repairs it. A repair
// leaves raft's log alone, so it works on the leader too, and the node keeps voting.
type auditor struct {
	*base
	saver  *saver
	stream func(ctx context.Context, id, method string) (io.ReadCloser, error)
	found  atomic.Pointer[Divergence]

	turn      chan struct{} // full during a round or a repair; a wait for a mutex would stop the fake clock of tests
	relations relations
	tried     time.Time // the last automatic repair
	failure   string    // of that repair
}

func (a *auditor) run(ctx context.Context) error {
	for ctx.Err() == nil {
		a.round(ctx)
		notify.Sleep(ctx, quiet.UntilBeat(auditInterval))
	}
	return nil
}

func (a *auditor) round(ctx context.Context) {
	a.turn <- struct{}{}
	defer func() { <-a.turn }()
	d := a.compare(ctx)
	if d == nil || d.Source == "" || time.Since(a.tried) < repairPause {
		return
	}
	a.tried, a.failure = time.Now(), ""
	if err := a.repair(ctx, d.Source); err != nil {
		a.failure = err.Error()
		a.log.Warn("cannot repair the replicated state", "from", d.Source, "error", err)
	}
}

// compare asks all members for their digests, and publishes the result.
func (a *auditor) compare(ctx context.Context) *Divergence {
	ctx, cancel := context.WithTimeout(ctx, a.requests.timeout)
	defer cancel()
	own := sample{id: a.id}
	var others []sample
	for _, s := range a.raft.servers() {
		if id := string(s.ID); id == a.id {
			own.voter = s.Suffrage == raft.Voter
		} else {
			others = append(others, sample{id: id, name: a.raft.name(id), voter: s.Suffrage == raft.Voter})
		}
	}
	var asked sync.WaitGroup
	for i, o := range others {
		asked.Go(func() {
			var digests []Digest
			answer, err := a.requests.Do(ctx, o.id, a.raft.address(o.id), peer.Request{Method: methodDigests})
			if err == nil && json.Unmarshal(answer, &digests) == nil {
				others[i].digests = digests
			}
		})
	}
	own.digests = a.cfg.Replica.Digests()
	asked.Wait()
	a.relations = a.relations.after(own, others)
	d := a.relations.judge(own, others)
	if d != nil && d.Source != "" {
		d.Failure = a.failure
	}
	a.publish(d)
	return d
}

func (a *auditor) publish(d *Divergence) {
	if reflect.DeepEqual(a.found.Swap(d), d) {
		return
	}
	if d != nil {
		a.log.Error("the replicated state differs from that of other members; see ipvs-ha status", "members", d.Others)
	}
	a.cfg.OnChange()
}

// repair adopts the state of the member with that name or id.
func (a *auditor) repair(ctx context.Context, from string) error {
	_, source, err := a.raft.find(from)
	if err != nil {
		return err
	}
	if source.ID == a.id {
		return fmt.Errorf("%w: a node cannot be repaired from itself; name another member", ErrRefused)
	}
	ctx, cancel := context.WithTimeout(ctx, repairTimeout)
	defer cancel()
	state, err := a.stream(ctx, source.ID, streamState)
	if err == nil {
		defer state.Close()
		err = a.cfg.Replica.Adopt(ctx, state, a.raft.store.Read)
	}
	if err != nil {
		return fmt.Errorf("%w: copy the state of %s: %v", ErrRefused, source.Name, err)
	}
	a.saver.replaced.Add(1)
	a.log.Warn("the replicated state was replaced", "from", source.Name)
	a.cfg.OnRepair(source.Name)
	a.relations = nil
	a.publish(nil)
	if err := a.saver.save(ctx); err != nil {
		return fmt.Errorf("%w: the state is replaced, but not on disk yet: %v", ErrUnknown, err)
	}
	return nil
}

var errNoReplica = fmt.Errorf("%w: this node does not compare its state", ErrRefused)

// answerRepair serves methodRepair.
func (a *auditor) answerRepair(ctx context.Context, from string) error {
	if a.cfg.Replica == nil {
		return errNoReplica
	}
	a.turn <- struct{}{}
	defer func() { <-a.turn }()
	return a.repair(ctx, from)
}

// answerDigests serves methodDigests.
func (a *auditor) answerDigests() ([]byte, error) {
	if a.cfg.Replica == nil {
		return nil, errNoReplica
	}
	return json.Marshal(a.cfg.Replica.Digests())
}

// answerState serves streamState.
func (a *auditor) answerState(w io.Writer) error {
	if a.cfg.Replica == nil {
		return errNoReplica
	}
	state, err := a.cfg.FSM.Snapshot()
	if err != nil {
		return err
	}
	defer state.Release()
	return state.Persist(streamSink{w})
}

// A streamSink is a raft.SnapshotSink that writes to a stream.
type streamSink struct{ io.Writer }

func (streamSink) ID() string    { return streamState }
func (streamSink) Close() error  { return nil }
func (streamSink) Cancel() error { return nil }
