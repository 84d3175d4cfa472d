package livesync

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd"
)

// A Node is the part of peers.Node that a Sender uses.
type Node interface {
	State() cluster.State
	DialSync(ctx context.Context, id string) (net.Conn, error)
}

// Config holds what a Sender needs. The functions must be quick.
type Config struct {
	Kernel Kernel
	Node   Node
	Master func() ipvs.Daemon // the running daemon, as the kernel lists it; zero = none
	Table  func() ipvs.Table
	Faults func() []fault.Fault // the warnings about this host's kernel
	Serves func() bool          // this director serves a group
	// Elsewhere reports whether another director owns a virtual address; see syncd.WithoutEchoes. It is only called if
	// this one is a real server.
	Elsewhere func(netip.Addr) bool
	Changed   func() <-chan struct{} // returns a channel that is closed when Master, Table or Faults may have changed
}

// A Sender gets the records of this host's master daemon to the other directors. It is safe for concurrent use.
type Sender struct {
	cfg     Config
	session atomic.Pointer[session] // nil = there is nothing to send; Run writes it
}

// NewSender returns a Sender.
func NewSender(c Config) *Sender { return &Sender{cfg: c} }

// Run works while a master daemon runs and the table has services, until ctx ends. It fails only if it gets no timer.
func (s *Sender) Run(ctx context.Context) error {
	alarm, err := s.cfg.Kernel.Alarm()
	if err != nil {
		return fmt.Errorf("connection sync: %w", err)
	}
	defer alarm.Stop()
	for ctx.Err() == nil {
		changed, o := s.cfg.Changed(), s.origin()
		if o == (origin{}) {
			select {
			case <-ctx.Done():
			case <-changed:
			}
			continue
		}
		current := newSession(s.cfg, o, alarm)
		s.session.Store(current)
		current.run(ctx, s.cfg.Changed, func() bool { return s.origin() == o })
		s.session.Store(nil)
	}
	return nil
}

// origin returns the settings of the session that must run, or a zero origin.
func (s *Sender) origin() origin {
	master, table := s.cfg.Master(), s.cfg.Table()
	if master == (ipvs.Daemon{}) || table.Len() == 0 {
		return origin{}
	}
	o := origin{master: master, transport: table.Sync().Transport, nudged: table.Nudged()}
	for _, f := range s.cfg.Faults() {
		if f.Code == fault.NoPromptSync && o.nudged {
			o.nudged, o.late, o.lateRemedy = false, f.Message, f.Remedy
		}
	}
	if master.Interface == syncd.Loopback && o.transport == ipvs.SyncAuto {
		o.transport = ipvs.SyncCluster
	}
	return o
}

// Works reports whether records reach the director with that id.
func (s *Sender) Works(id string) bool { return s.works(id, false) }

// CanFlush reports whether the director with that id is likely to confirm a Flush.
func (s *Sender) CanFlush(id string) bool { return s.works(id, true) }

func (s *Sender) works(id string, confirms bool) bool {
	current := s.session.Load()
	if current == nil {
		return false
	}
	current.mu.Lock()
	defer current.mu.Unlock()
	l := current.links[id]
	return l != nil && l.path.works(current.origin, time.Now()) && (!confirms || current.ordered && current.origin.probes())
}

// Flush makes the daemon send all records that it holds. It reports whether the director with that id has confirmed
// them before ctx ended.
func (s *Sender) Flush(ctx context.Context, id string) bool {
	current := s.session.Load()
	if current == nil || !s.CanFlush(id) {
		return false
	}
	l, before := current.link(id)
	current.probeNow()
	return current.await(ctx, l, func() bool { return l.path.newest > before })
}

// Reach reports whether records reach the director with that id before ctx ends. Unlike Works, it sends probes to find
// out, if the table allows that.
func (s *Sender) Reach(ctx context.Context, id string) (reached bool) {
	var current *session
	var before uint64
	for !reached && ctx.Err() == nil {
		if newest := s.session.Load(); newest != current {
			current = newest
			_, before = current.link(id)
		}

		attempt, cancel := context.WithTimeout(ctx, reachEvery)
		if reached = current.reach(attempt, id, before); !reached {
			<-attempt.Done()
		}
		cancel()
	}
	return reached
}

// reach is one attempt of Reach. Any probe after the one with the count before will do. s may be nil.
func (s *session) reach(ctx context.Context, id string, before uint64) bool {
	l, _ := s.link(id)
	if l == nil {
		return false
	}

	s.mu.Lock()
	linked, probes, works := l.path.linked, s.origin.probes(), l.path.works(s.origin, time.Now())
	s.mu.Unlock()
	if !linked || !probes {
		return works
	}

	s.probeNow()
	return s.await(ctx, l, func() bool { return l.path.newest > before })
}

// link returns the link to the director with that id, or nil, and the count of the probes so far. s may be nil.
func (s *session) link(id string) (l *link, probes uint64) {
	if s == nil {
		return nil, 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.links[id], s.count
}

// probeNow makes run send a probe at once.
func (s *session) probeNow() {
	s.urgent.Store(true)
	s.alarm.Reset(0)
}

// await reports whether done, which runs under the lock, is true before l fails or ctx ends. l may be nil.
func (s *session) await(ctx context.Context, l *link, done func() bool) bool {
	for l != nil {
		changed := s.changed.Next()
		s.mu.Lock()
		linked, confirmed := l.path.linked, done()
		s.mu.Unlock()
		if confirmed || !linked {
			return confirmed
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
	return false
}

// Paths describes the way to each other director, sorted by name.
func (s *Sender) Paths() []api.SyncPath { return s.paths(func(*link) bool { return true }) }

func (s *Sender) paths(wanted func(*link) bool) (paths []api.SyncPath) {
	current := s.session.Load()
	if current == nil {
		return nil
	}
	current.mu.Lock()
	defer current.mu.Unlock()
	for _, l := range current.links {
		if wanted(l) {
			p := l.path.status(current.origin, time.Now())
			p.Node = l.name
			paths = append(paths, p)
		}
	}
	slices.SortFunc(paths, func(a, b api.SyncPath) int { return cmp.Compare(a.Node, b.Node) })
	return paths
}

// Fault returns the first broken path to a director that is reachable, or nil. An unreachable one is a fault of its own.
func (s *Sender) Fault() *fault.Fault {
	for _, p := range s.paths(func(l *link) bool { return l.reachable }) {
		if p.Broken {
			return &fault.Fault{Code: fault.SyncPath, Message: "new connections do not reach " + p.Node + ": " + p.Problem, Remedy: p.Remedy}
		}
	}
	return nil
}
