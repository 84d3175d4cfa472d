package cluster

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// A readAhead lets half of a pair use its whole log, committed or not. Both voters must store a change before it is
// acknowledged, so that log has them all. Both must also elect a leader, so no entry is ever overwritten. After a
// loan, the lender's log may be too short, but is not overwritten either; see package loan.
type readAhead struct {
	*base
	wanted notify.Ping // wakes run

	reading sync.Mutex
	next    atomic.Uint64 // readers have all commands before this index; 0: the log was never read
}

// current reports whether the state that readers see includes the whole log. If not, it soon will. It touches
// neither the disk nor a lock.
func (a *readAhead) current() bool {
	last := a.raft.store.LastCommand.Load()
	if a.next.Load() > last {
		return true
	}
	a.wanted.Send()
	return a.cfg.Applied() >= last // not raft's applied index, which also counts what is only queued
}

// run reads the log whenever current asks for it.
func (a *readAhead) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-a.wanted:
		}
		if err := a.read(); err != nil {
			return err
		}
	}
}

// read returns when readers have all commands that were in the log at the call.
func (a *readAhead) read() error {
	a.reading.Lock()
	defer a.reading.Unlock()
	last := a.raft.store.LastCommand.Load()
	if a.cfg.Pair.ReadAhead == nil || a.next.Load() > last {
		return nil
	}
	if err := a.cfg.Pair.ReadAhead(last, a.readEntry); err != nil {
		return fmt.Errorf("apply the log in %s without the peer: %w", a.cfg.DataDir, err)
	}
	a.next.Store(last + 1)
	return nil
}

func (b *base) readEntry(index uint64, entry *raft.Log) error {
	if index <= b.raft.store.Restored { // what is left of an older log; see raft.md: snapshot-gap
		return raft.ErrLogNotFound
	}
	return b.raft.store.Read(index, entry)
}

// Log returns the index of the last command in this node's log, and the means to read the entries. Any that raft has not
// applied may still be overwritten. read is nil until raft runs.
func (n *Node) Log() (last uint64, read func(index uint64, entry *raft.Log) error) {
	if n.raft.Load() == nil {
		return 0, nil
	}
	return n.raft.store.LastCommand.Load(), n.readEntry
}
