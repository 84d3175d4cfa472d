package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	enqueueTimeout = time.Second // for raft's main loop to accept a command
	pollInterval   = 20 * time.Millisecond
)

// Propose replicates cmd. Once cmd is committed and applied on the leader, it returns the log
// index and the state machine's response. Any member may call it. Propose waits for a leader
// for a few election timeouts, and never retries a command that may have entered a log. Errors
// match ErrNoLeader (cmd is definitely not applied), ErrUnknown (cmd may be applied now or
// later; also when ctx ends) or ErrTooLarge (cmd exceeds Config.MaxCommand).
func (n *Node) Propose(ctx context.Context, cmd []byte) (index uint64, response []byte, err error) {
	if len(cmd) > n.cfg.MaxCommand {
		return 0, nil, fmt.Errorf("propose: command of %d bytes: %w: at most %d", len(cmd), ErrTooLarge, n.cfg.MaxCommand)
	}
	answer, err := n.forwarder.do(ctx, methodPropose, cmd, false)
	if err != nil {
		return 0, nil, err
	}
	return cutIndex(answer)
}

// ReadIndex returns a log index. A state machine that has applied this index has applied all
// commands that were committed before the call. Any member may call it. Errors match
// ErrNoLeader.
func (n *Node) ReadIndex(ctx context.Context) (uint64, error) {
	answer, err := n.forwarder.do(ctx, methodReadIndex, nil, true)
	if err != nil {
		return 0, err
	}
	index, _, err := cutIndex(answer)
	return index, err
}

// A proposer writes to this leader's log and determines which entries are committed.
type proposer struct {
	*base
	committed    func() // see Transport.Committed
	divergence   func() *Divergence
	blockedSince atomic.Pointer[time.Time] // when a leadership transfer began blocking writes; nil: not blocked
	barrierTerm  atomic.Uint64             // the last term in which readIndex has waited for a barrier
}

// propose serves methodPropose: it appends cmd to this leader's log.
func (p *proposer) propose(ctx context.Context, cmd []byte) (index uint64, response []byte, err error) {
	if len(cmd) > p.cfg.MaxCommand {
		return 0, nil, fmt.Errorf("command of %d bytes: %w", len(cmd), ErrTooLarge)
	}
	if !p.raft.isLeader() {
		return 0, nil, errAgain
	}
	if d := p.divergence(); d != nil && d.Wrong { // its answer might not be what the other members do
		return 0, nil, fmt.Errorf("%w: %s leads, but its table is wrong; see ipvs-ha status", ErrNoLeader, p.cfg.Node)
	}

	// Once raft has the command, it cannot be refused any more.
	p.disk.Glance(ctx)
	if refusal := p.diskRefusal(); refusal != nil {
		return 0, nil, refusal
	}

	r := p.raft.Load()
	ctx, stop := p.untilFrozen(ctx)
	defer stop()
	future, err := await(ctx, func() (raft.ApplyFuture, error) {
		future := r.Apply(cmd, enqueueTimeout)
		return future, future.Error()
	})
	p.noteBlocked(err)
	if disk, ok := errors.AsType[*DiskError](context.Cause(ctx)); ok && errors.Is(err, ErrUnknown) {
		return 0, nil, fmt.Errorf("%w: %s, so the change may take effect later; %s", ErrUnknown, disk.Reason(), DiskRemedy(disk.Node))
	}
	if err != nil {
		return 0, nil, classify(err)
	}
	p.committed()
	response, ok := future.Response().([]byte)
	if !ok {
		return 0, nil, fmt.Errorf("command %d is committed, but the state machine returned %T", future.Index(), future.Response())
	}
	return future.Index(), response, nil
}

// untilFrozen returns a context that ends, with a *DiskError as its cause, when it is useless to wait for a commit.
func (p *proposer) untilFrozen(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(settledInterval, func() {
		for ok := true; ok; ok = notify.Sleep(ctx, unsettledInterval) {
			if disk := p.Frozen(); disk != nil {
				cancel(disk)
			}
		}
	})
	return ctx, func() { timer.Stop(); cancel(nil) }
}

// noteBlocked updates blockedSince; err is raft's answer to a write.
func (p *proposer) noteBlocked(err error) {
	if errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		now := time.Now()
		p.blockedSince.CompareAndSwap(nil, &now)
	} else if err == nil {
		p.blockedSince.Store(nil)
	}
}

// blocked reports whether raft is still refusing writes because of a leadership transfer.
// See raft.md: stuck-transfer.
func (p *proposer) blocked(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	_, err := await(ctx, func() (struct{}, error) { return struct{}{}, p.raft.Load().Barrier(enqueueTimeout).Error() })
	return errors.Is(err, raft.ErrLeadershipTransferInProgress)
}

// readIndex serves methodReadIndex on the leader. The state machine of a new leader may lag
// behind that of the former leader, so readIndex waits for a barrier once per term. From then
// on the state machine holds every command that was answered, because commands are answered
// after they are applied. Raft's commit index would not do: it counts entries that never reach
// a state machine.
func (p *proposer) readIndex(ctx context.Context) (uint64, error) {
	term, ok := p.raft.leading()
	if !ok {
		return 0, errAgain
	}
	// A leader that has applied all its commands needs no barrier, which is a write.
	needless := p.Frozen() != nil && p.raft.store.LastCommand.Load() <= p.cfg.Applied()
	if p.barrierTerm.Load() != term && !needless {
		if err := p.commitAll(ctx); err != nil {
			return 0, err
		}
		if now, ok := p.raft.leading(); !ok || now != term {
			return 0, errAgain
		}
		p.barrierTerm.Store(term)
	}
	index := p.cfg.Applied()
	if err := p.confirmTerm(ctx, term); err != nil {
		return 0, err
	}
	return index, nil
}

// commitAll returns once all entries of this leader's log are committed and applied here,
// including the newest configuration. Errors match errAgain.
func (p *proposer) commitAll(ctx context.Context) error {
	if datadir.Refuses(p.disk.Trouble()) {
		return fmt.Errorf("%w: %v", errAgain, p.diskRefusal())
	}
	_, err := await(ctx, func() (struct{}, error) { return struct{}{}, p.raft.Load().Barrier(enqueueTimeout).Error() })
	p.noteBlocked(err)
	if err != nil {
		return fmt.Errorf("%w: %v", errAgain, err)
	}
	return nil
}

// confirmTerm returns nil if no term after term had a leader at the time of the call. As
// proof, a majority of the voters must answer a question asked since then without reporting a later term.
// Raft's VerifyLeader proves less, since it counts late answers to earlier questions. Errors
// match errAgain. See raft.md: verify-leader.
func (p *proposer) confirmTerm(ctx context.Context, term uint64) error {
	others, votes := p.raft.otherVoters()
	voters, confirmed := len(others), 0
	if votes {
		voters, confirmed = voters+1, 1
	}
	answers := make(chan bool, len(others))
	for _, s := range others {
		if p.standsIn(string(s.ID)) {
			answers <- true
			continue
		}
		go func() { // not bound to ctx: canceling a request closes its connection
			ctx, cancel := context.WithTimeout(p.work, p.requests.timeout)
			defer cancel()
			h, err := p.requests.hello(ctx, string(s.ID), p.raft.member(s).Address)
			answers <- err == nil && h.Term > 0 && h.Term <= term
		}()
	}
	for range others {
		if confirmed > voters/2 {
			break
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", errAgain, ctx.Err())
		case yes := <-answers:
			if yes {
				confirmed++
			}
		}
	}
	if now, ok := p.raft.leading(); !ok || now != term || confirmed <= voters/2 {
		return errAgain
	}
	return nil
}

// classify wraps a raft error in errAgain if nothing has entered the log, or else in
// ErrUnknown. See raft.md: nothing-proposed.
func classify(err error) error {
	switch {
	case err == nil, errors.Is(err, ErrUnknown):
		return err
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		return fmt.Errorf("%w: %w", errAgain, err)
	case errors.Is(err, raft.ErrLeadershipLost):
		return fmt.Errorf("%w: the leader was lost while writing the change", ErrUnknown)
	}
	return fmt.Errorf("%w: %w", ErrUnknown, err)
}

// appendIndex encodes an index and a body: eight bytes, big endian, and then the body.
func appendIndex(index uint64, body []byte) []byte {
	return append(binary.BigEndian.AppendUint64(nil, index), body...)
}

// cutIndex decodes the result of appendIndex.
func cutIndex(data []byte) (uint64, []byte, error) {
	if len(data) < 8 {
		return 0, nil, fmt.Errorf("answer of %d bytes is too short", len(data))
	}
	return binary.BigEndian.Uint64(data), data[8:], nil
}
