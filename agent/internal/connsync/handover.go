package connsync

import (
	"context"
	"errors"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/peers"
	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/conns"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// newest is the age of the connections that a planned move hands over, in seconds since their last
// packet. The master daemon of the kernel sends a connection after up to 3 s.
const newest = 5

// HandOver gives the newest connections to the node with the id next, which is about to become active. The
// standbys already know all others. HandOver takes at most limit, and reports whether next lacks none.
func (s *Sync) HandOver(ctx context.Context, next string, limit time.Duration) (complete bool) {
	if s.table == nil || !synchronises(s.replica.State().Table()) {
		return true
	}
	if s.table.Cost() > limit {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	records, complete, err := conns.Newest(ctx, s.table, newest, peer.MaxRequest)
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
	if s.role.Lease() > boottime.Now() {
		return errors.New("this director is already active")
	}
	return s.standby.Take(ctx, daemon, records)
}
