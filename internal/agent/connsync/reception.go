package connsync

import (
	"context"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// A standby counts as deaf if it has heard no sync message for deafAfter, although it has missed at least
// deafMissing connections since: without new connections, the active director's kernel may have nothing
// to send.
const (
	deafAfter   = 2 * time.Minute
	deafMissing = 20
)

// A reception is what this host has learned about its kernel's connection table and connection sync. It is
// immutable.
type reception struct {
	buckets int           // size of the connection table; 0 = not known
	backup  ipvs.Daemon   // the daemon of a standby; zero = none
	dropped uint64        // messages dropped because backup's socket was full
	heard   time.Duration // boot time of the last message, or of the first search after a proof; 0 = no proof yet
	missing uint64        // entries that this kernel had missed by then
}

// deaf reports whether no sync messages reach this host. missing is the number of entries that its kernel has
// missed so far.
func (r reception) deaf(now time.Duration, missing uint64) bool {
	return r.heard != 0 && now-r.heard >= deafAfter && missing >= r.missing+deafMissing
}

// watchReception publishes a new reception every few seconds.
func (s *Sync) watchReception(ctx context.Context) error {
	tick := time.NewTicker(mastersEvery)
	defer tick.Stop()
	for {
		r := s.receive(ctx, *s.reception.Load())
		s.reception.Store(&r)
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// receive returns the reception after r. A standby listens for messages from the active director's kernel.
func (s *Sync) receive(ctx context.Context, r reception) reception {
	if info, err := s.kernel.Info(ctx); err == nil { // status reports errors
		r.buckets = int(info.ConnTableSize)
	}
	backup := s.backup()
	if s.role.Get().Active {
		backup = ipvs.Daemon{}
	}
	if backup != r.backup {
		r = reception{buckets: r.buckets, backup: backup}
	}
	if backup == (ipvs.Daemon{}) {
		return r
	}
	heard, err := s.listen(ctx, backup)
	if err == nil {
		r.dropped, err = syncd.Dropped(backup)
	}
	if err != nil {
		s.log.Debug("search for sync messages", "error", err)
	}
	return r.after(heard, boottime.Now(), s.standby.Status())
}

// listen reports whether messages of the active director reach the backup daemon. It waits for one only if the
// Receiver has heard none: a director without prompt sync may only multicast.
func (s *Sync) listen(ctx context.Context, backup ipvs.Daemon) (heard bool, err error) {
	if heard := s.receiver.Heard(mastersEvery); heard || backup.Interface == syncd.Loopback {
		return heard, nil
	}
	from, err := syncd.ListenForMaster(ctx, backup, listenForMasters, host.IsLocal)
	return from.IsValid(), err
}

// after returns r after a search for messages, successful or not. Connections that a standby lacks before the first
// proof say nothing about messages: they may all be idle.
func (r reception) after(heard bool, now time.Duration, s conns.Status) reception {
	if s.Proven == 0 {
		r.heard = 0
	} else if heard || r.heard == 0 {
		r.heard, r.missing = now, s.Counts.Missing
	}
	return r
}
