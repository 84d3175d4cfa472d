package connsync

import (
	"context"
	"errors"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/peers"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/conns"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/slot"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// newest is the age of the connections that a planned move hands over without prompt sync, in seconds since
// their last packet. The master daemon of the kernel then sends a connection after up to 3 s.
const newest = 5

// HandOver gives the node with the id next, which is about to become active, the connections that it does not know
// yet. It takes at most limit, and reports whether next lacks none.
func (s *Sync) HandOver(ctx context.Context, next string, limit time.Duration) (complete bool) {
	if s.table == nil || !synchronises(s.replica.State().Table()) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if !s.sender.CanFlush(next) {
		return s.give(ctx, next, s.connections(false), limit)
	}
	// The handshakes come first, because the daemon sends those that complete meanwhile.
	given := s.give(ctx, next, conns.Opening(s.connections(false)), limit/2)
	return s.Flush(ctx, next) && given
}

// Flush makes the master daemon send what it holds, and reports whether the node with the id next has confirmed
// that before ctx ended.
func (s *Sync) Flush(ctx context.Context, next string) bool {
	return s.sender != nil && s.sender.Flush(ctx, next)
}

// give sends the newest connections in table to next, if reading them takes less than limit. It reports whether
// that were all of them.
func (s *Sync) give(ctx context.Context, next string, table conns.Reader, limit time.Duration) bool {
	if s.table.Cost() > limit {
		return false
	}
	records, complete, err := conns.Newest(ctx, table, newest, peer.MaxRequest)
	if err == nil && len(records) > 0 {
		_, err = s.node.Call(ctx, next, peers.TakeOver, records)
	}
	if err != nil {
		s.log.Debug("hand over the newest connections", "error", err)
	}
	return complete && err == nil
}

// TakeOver gives this host's kernel the connections that the former active director hands over. The backup daemon
// is still running at that time; see syncd.FlushTime.
func (s *Sync) TakeOver(ctx context.Context, records []byte) error {
	daemon := s.backup()
	if s.standby == nil || daemon == (ipvs.Daemon{}) {
		return errors.New("no backup daemon is running")
	}
	if s.role.Lease(slot.Default) > boottime.Now() {
		return errors.New("this director is already active")
	}
	return s.standby.Take(ctx, daemon, records)
}
