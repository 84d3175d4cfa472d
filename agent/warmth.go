package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/conns"
	"github.com/ipvs-ha/ipvs-ha/internal/boottime"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// streamConnections is the stream between agents that carries all connections of the active director. See
// conns.Write.
const streamConnections = "connections"

// newest is the age of the connections that a planned move hands over, in seconds since their last
// packet. The master daemon of the kernel sends a connection after up to 3 s.
const newest = 5

// openConnections makes this director copy the connections of the active one.
func (d *director) openConnections() {
	source := conns.Auto
	if d.cfg.Sync.Reader == configs.Proc {
		source = conns.Proc
	}
	d.table = conns.NewTable(source, func() ipvs.Table { return d.replica.machine.State().Table() })
	d.standby = &conns.Follower{
		Fetch: func(ctx context.Context, active string) (io.ReadCloser, error) {
			return d.replica.node.Stream(ctx, active, streamConnections)
		},
		Table: d.table,
		Empty: func() bool { return d.knowledge(d.role.get()).entries == 0 },
		Open:  func(b ipvs.Daemon) (conns.Daemon, error) { return syncd.OpenInjector(b) },
	}
	d.owner.handOver = d.handOver
}

// copies returns the source from which this director copies connections in state s. An active director, or one that
// may soon be active, must not copy any: its own connections are newer. While the table lists no VIPs, another load
// balancer may have them, and its connections may reach any of the directors.
func (d *director) copies(leader string, s roleState) conns.Target {
	daemon, table := d.backup(), d.replica.machine.State().Table()
	if leader == "" || s.role() != syncd.Standby || daemon == (ipvs.Daemon{}) || !synchronises(table) || table.LeavesVIPs() {
		return conns.Target{}
	}
	return conns.Target{Active: leader, Daemon: daemon}
}

// backup returns the backup daemon of this host, or a zero Daemon if none is running.
func (d *director) backup() ipvs.Daemon {
	for _, daemon := range d.loop.Status().Daemons {
		if daemon.State == ipvs.Backup {
			return daemon
		}
	}
	return ipvs.Daemon{}
}

// proof returns the boot time at which this kernel was last proven to know all connections, and how
// long the director receives connections without a proof before it counts as knowing them.
func (f *follower) proof() (proven, wait time.Duration) {
	if f.standby == nil {
		return 0, warmUp
	}
	s := f.standby.Status()
	if s.Failure != nil || f.source == (conns.Target{}) {
		return s.Proven, warmUp
	}
	return s.Proven, proofTime
}

// stream answers another agent's request for a stream.
func (a *Agent) stream(ctx context.Context, _, method string, w io.Writer) error {
	if method != streamConnections {
		return fmt.Errorf("unknown stream %q; is the peer a newer version?", method)
	}
	if a.director == nil || a.director.table == nil {
		return errors.New("this node has no connections")
	}
	if a.director.owner.lease() <= boottime.Now() {
		return errors.New("this director is not the active one")
	}
	return conns.Write(ctx, w, a.director.table)
}

// handOver gives the newest connections to the node with the id next, which is about to become active. The
// standbys already know all others. handOver takes at most limit, and reports whether next lacks none.
func (d *director) handOver(ctx context.Context, next string, limit time.Duration) (complete bool) {
	if !synchronises(d.replica.machine.State().Table()) {
		return true
	}
	if d.table.Cost() > limit {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	records, complete, err := conns.Newest(ctx, d.table, newest, peer.MaxRequest)
	if err == nil && len(records) > 0 {
		_, err = d.replica.node.Call(ctx, next, methodTakeOver, records)
	}
	if err != nil {
		d.replica.log.Debug("hand over the newest connections", "error", err)
	}
	return complete && err == nil
}

// takeOver gives this host's kernel the connections that the former active director hands over. The backup daemon
// is still running at that time; see syncd.FlushTime.
func (d *director) takeOver(ctx context.Context, records []byte) error {
	daemon := d.backup()
	if d.standby == nil || daemon == (ipvs.Daemon{}) {
		return errors.New("no backup daemon is running")
	}
	if d.owner.lease() > boottime.Now() {
		return errors.New("this director is already active")
	}
	return d.standby.Take(ctx, daemon, records)
}
