package connsync

import (
	"context"
	"errors"
	"io"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/livesync"
	"github.com/ipvs-ha/ipvs-ha/agent/internal/peers"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/conns"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// openConnections makes this director copy the connections of the active one.
func (s *Sync) openConnections() {
	source := conns.Auto
	if s.cfg.Sync.Reader == configs.Proc {
		source = conns.Proc
	}
	s.table = conns.NewTable(source, func() ipvs.Table { return s.replica.State().Table() })
	s.standby = &conns.Follower{
		Fetch: func(ctx context.Context, active string) (io.ReadCloser, error) {
			return s.node.Stream(ctx, active, peers.ConnectionStream)
		},
		Table: conns.WithoutNudges(s.table),
		Empty: func() bool { return s.knowledge(s.role.Get()).entries == 0 },
		Open:  func(b ipvs.Daemon) (conns.Daemon, error) { return syncd.OpenInjector(b) },
	}
	s.receiver = livesync.NewReceiver(livesync.Host{}, s.backup, s.standby.Hurry)
	s.sender = livesync.NewSender(livesync.Config{
		Kernel: livesync.Host{}, Node: s.node, Changed: s.loop.Changed,
		Master: func() ipvs.Daemon { return s.daemon(ipvs.Master) }, Table: func() ipvs.Table { return s.replica.State().Table() },
	})
}

// Follow makes this director copy the connections of the node with the id active, if the role of its daemons allows
// that. waits means that it copies none, and must be called again when the daemons have changed.
func (s *Sync) Follow(active string, daemons syncd.Role) (waits bool) {
	if s.standby == nil {
		return false
	}
	s.source = s.copies(active, daemons)
	s.standby.Set(s.source)
	return s.source == conns.Target{}
}

// copies returns the source from which this director copies connections. An active director, or one that
// may soon be active, must not copy any: its own connections are newer. While the table lists no VIPs, another load
// balancer may have them, and its connections may reach any of the directors.
func (s *Sync) copies(active string, daemons syncd.Role) conns.Target {
	daemon, table := s.backup(), s.replica.State().Table()
	if active == "" || daemons != syncd.Standby || daemon == (ipvs.Daemon{}) || !synchronises(table) || table.LeavesVIPs() {
		return conns.Target{}
	}
	return conns.Target{Active: active, Daemon: daemon}
}

// Stream writes all connections of the active director to w, for peers.ConnectionStream.
func (s *Sync) Stream(ctx context.Context, w io.Writer) error {
	if s.table == nil {
		return ErrNoConnections
	}
	if s.role.Lease() <= boottime.Now() {
		return errors.New("this director is not the active one")
	}
	return conns.Write(ctx, w, conns.WithoutNudges(s.table))
}
