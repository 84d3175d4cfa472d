package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
)

const (
	snapshotEvery = 1024            // log entries between raft's own snapshots, at least
	saveRetry     = 5 * time.Second // after a snapshot has failed
)

// withoutFallback hides the snapshots other than the one from which the node starts. Raft would restore
// one of them if the state machine rejected that one. See raft.md: older-snapshot.
type withoutFallback struct {
	raft.SnapshotStore
	unused []string // ids
}

// List implements raft.SnapshotStore.
func (s withoutFallback) List() ([]*raft.SnapshotMeta, error) {
	list, err := s.SnapshotStore.List()
	return slices.DeleteFunc(list, func(m *raft.SnapshotMeta) bool { return slices.Contains(s.unused, m.ID) }), err
}

// A saver makes a snapshot of the current state the only one in the data directory. After a repair,
// the others hold the wrong state. After the level has risen, an earlier release would start from one of
// them, or from the log alone, and skip the entries that it does not know. Every release refuses to
// start if there are snapshots and it can read none.
type saver struct {
	*base
	transport raft.Transport
	snaps     raft.SnapshotStore // opened by Run
	restored  *raft.SnapshotMeta // at startup; nil: none
	replaced  atomic.Uint64      // counts repairs

	turn  chan struct{} // size 1: full during save; guards saved and level
	level int           // of the snapshots on disk
	saved uint64        // repairs that are on disk
}

func (s *saver) run(ctx context.Context) error {
	for {
		s.try(ctx)
		select {
		case <-ctx.Done():
			return nil
		case <-s.cfg.Replica.Raised():
		case <-time.After(saveRetry):
		}
	}
}

func (s *saver) try(ctx context.Context) {
	if err := s.save(ctx); err != nil && s.work.Err() == nil {
		s.log.Warn("cannot write a snapshot after a repair or a new level; an older release may not refuse this directory", "directory", s.cfg.DataDir, "error", err)
	}
}

// save does nothing if the directory has the current level and all repairs.
func (s *saver) save(ctx context.Context) error {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	level, replaced := s.cfg.MinLevel(), s.replaced.Load()
	if level <= s.level && replaced == s.saved {
		return nil
	}
	kept, err := s.snapshot(ctx)
	if err == nil {
		err = s.deleteBefore(kept)
	}
	if err != nil {
		return fmt.Errorf("raft snapshots: %w", err)
	}
	if _, err = s.identity.Update(func(r *record) error { r.Level = level; return nil }); err == nil {
		s.saved, s.level = replaced, level
	}
	return err
}

// snapshot writes the current state.
func (s *saver) snapshot(ctx context.Context) (*raft.SnapshotMeta, error) {
	state, err := s.cfg.FSM.Snapshot()
	if err != nil {
		return nil, err
	}
	defer state.Release()
	future, err := await(ctx, func() (raft.SnapshotFuture, error) {
		future := s.raft.Load().Snapshot()
		return future, future.Error()
	})
	if err == nil {
		meta, content, err := future.Open()
		if err != nil {
			return nil, err
		}
		return meta, content.Close()
	}
	if !errors.Is(err, raft.ErrNothingNewToSnapshot) || s.restored == nil {
		return nil, err
	}
	// Raft has applied nothing since startup, so state has the position of the restored snapshot.
	// See raft.md: nothing-new.
	meta := *s.restored
	sink, err := s.snaps.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, s.transport)
	if err != nil {
		return nil, err
	}
	if err := state.Persist(sink); err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	meta.ID = sink.ID()
	if err := sink.Close(); err != nil {
		return nil, err
	}
	return &meta, datadir.Intact(s.snaps, &meta) // raft deletes it at once if two others seem to be newer
}

func (s *saver) deleteBefore(kept *raft.SnapshotMeta) error {
	list, err := s.snaps.List()
	if err != nil {
		return err
	}
	dir := filepath.Join(s.cfg.DataDir, datadir.SnapshotsName)
	for _, m := range list {
		if m.ID != kept.ID && m.Index <= kept.Index {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, m.ID)))
		}
	}
	return errors.Join(err, durable.SyncDir(dir))
}

// Rewound reports whether the state is still that of an early snapshot from which this node has
// started, although its log goes further. Such a snapshot is written when the level rises, and in a
// cluster with few writes it can be years old.
func (n *Node) Rewound() bool {
	r := n.raft.Load()
	if r == nil {
		return true
	}
	from := n.saver.restored
	return from != nil && from.Index < min(snapshotEvery, n.lastIndex) && r.AppliedIndex() == from.Index
}
