package cluster

import (
	"context"

	"github.com/ipvs-ha/ipvs-ha/cluster/internal/datadir"
)

// dispensable reports whether this node may stop because a write has stalled. If the others cannot write either,
// as on shared storage, stopping would only take the VIPs away. A disk that refuses a write ends only a leader, which cannot
// hand over while it waits. It can start again on that disk.
func (b *base) dispensable(ctx context.Context) bool {
	switch {
	case b.raft.Load() == nil: // it serves nothing yet
		return true
	case b.disk.StalledSince().IsZero() && datadir.Refuses(b.disk.Trouble()) && !b.raft.isLeader():
		return false
	case b.leaving.Load() || b.work.Err() != nil: // it stops anyway
		return true
	}

	ctx, cancel := context.WithTimeout(ctx, b.cfg.writeLimit)
	defer cancel()
	others, votes := b.raft.otherVoters()
	needed := len(others)/2 + 1
	if votes && !b.raft.paired.Load() {
		needed = (len(others)+1)/2 + 1
	}

	own := b.fitness()
	type answer struct{ writes, mayServe bool }
	answers := make(chan answer, len(others))
	for _, s := range others {
		go func() {
			e := b.raft.member(s)
			h, answered := b.book.lastAnswers()[e.ID]
			// Half of a pair needs no disk to serve. Only one of two can serve better, so they do not both stop.
			replaces := b.raft.paired.Load() && answered && datadir.Refuses(h.Disk) && h.Fitness.ServesBetter(own)
			answers <- answer{replaces || b.probeDisk(ctx, e) == nil, !e.Witness && !h.Fitness.Barred && !own.ServesBetter(h.Fitness)}
		}()
	}

	heir := b.cfg.Witness // which has no VIPs to leave
	for range others {
		if a := <-answers; a.writes {
			if needed, heir = needed-1, heir || a.mayServe; needed <= 0 && heir {
				return true
			}
		}
	}
	return false
}
