// Package recent tells whether a service had clients in the last minute, as far as this director's kernel shows.
//
// It has two sources. The packet counters, which it takes from the scans of the converge loop, also show clients that leave
// no connection behind. The connection table has their ports and their exact time, and the clients of the other directors. It
// is read only for a request, and only if a service has entries and its counters leave a doubt.
package recent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/census"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// readTime limits the reading of the connection table, so that the answer arrives in time.
const readTime = time.Second

// Kernel is the part of *kernel.Client that a Watcher uses.
type Kernel interface {
	Service(ctx context.Context, key ipvs.ServiceKey) (ipvs.ServiceEntry, error)
	Destinations(ctx context.Context, key ipvs.ServiceKey) ([]ipvs.DestinationEntry, error)
}

// Scans is the part of *reconcile.Loop that a Watcher uses.
type Scans interface {
	Status() reconcile.Status
	Changed() <-chan struct{}
}

// Config holds what a Watcher needs.
type Config struct {
	Kernel Kernel // nil: it forwards nothing
	Scans  Scans
	// Connections calls a function for each entry of the kernel's connection table.
	Connections func(context.Context, func(*conns.Connection) error) error
	// OffHost means that Kernel is not this host's, and so has no such table.
	OffHost bool
	Table   func() ipvs.Effective
	// Carries reports whether the clients of a service come to this director.
	Carries    func(ipvs.Table, ipvs.ServiceKey) bool
	IsDirector func(netip.Addr) bool
}

// A Watcher remembers when the services last had a packet. Its methods are safe for concurrent use.
type Watcher struct {
	cfg      Config
	counters atomic.Pointer[counters] // written by Run
	turn     chan struct{}            // size 1: held while the connection table is read
}

// New returns a Watcher.
func New(c Config) *Watcher {
	w := &Watcher{cfg: c, turn: make(chan struct{}, 1)}
	w.counters.Store(&counters{})
	return w
}

// Run follows the scans until ctx ends, and returns nil.
func (w *Watcher) Run(ctx context.Context) error {
	for {
		changed := w.cfg.Scans.Changed()
		if scan, known := w.cfg.Scans.Status(), w.counters.Load(); !scan.LastFull.Equal(known.scanned) {
			w.counters.Store(known.after(scan.Traffic, scan.LastFull))
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// A suspect is a cutoff that the counters cannot decide.
type suspect struct {
	impact.Cutoff
	index int
	// packets is what the counters say of the whole service.
	packets likelihood
	// trustsOpen means that an open connection is a client, however long it has been silent.
	trustsOpen bool

	// The connection table has shown a client, and one that no taker gets.
	seen, lost bool
}

// Answer serves peers.Clients.
func (w *Watcher) Answer(ctx context.Context, cutoffs []impact.Cutoff) (answer census.Clients, err error) {
	if len(cutoffs) > census.MaxBatch {
		return answer, fmt.Errorf("%d services to examine, the limit is %d", len(cutoffs), census.MaxBatch)
	}

	effective := w.cfg.Table()
	table := effective.Merged()
	suspects := map[ipvs.ServiceKey]*suspect{}
	forwards := w.cfg.Kernel != nil
	for i, c := range cutoffs {
		carries := w.cfg.Carries(table, c.Service)
		if carries {
			answer.Carried = append(answer.Carried, i)
		}
		if !forwards {
			continue
		}

		// Without sync, a former owner never learns that its connections have closed.
		s := &suspect{Cutoff: c, index: i, trustsOpen: carries || !table.Sync().Disabled}
		switch verdict, err := w.judgeCounters(ctx, table.KernelKey(c.Service), s); {
		case errors.Is(err, kernel.ErrNoModule): // each further request would run modprobe
			forwards = false
		case errors.Is(err, os.ErrNotExist):
		case err != nil:
			return answer, err
		case verdict == yes:
			answer.Lost = append(answer.Lost, i)
		case verdict == perhaps:
			suspects[c.Service] = s
		}
	}

	// If the table is too large to read, the entries that the kernel has counted must pass for clients.
	isRead := len(suspects) > 0 && w.readConnections(ctx, effective, suspects) == nil
	for _, s := range suspects {
		isUnexplained := s.packets == yes && !s.seen
		if s.lost || isUnexplained || !isRead {
			answer.Lost = append(answer.Lost, s.index)
		}
	}
	return answer, nil
}

// judgeCounters says whether s loses clients, and sets s.packets. key is that in the kernel.
func (w *Watcher) judgeCounters(ctx context.Context, key ipvs.ServiceKey, s *suspect) (likelihood, error) {
	known := w.counters.Load() // first, so that it is not newer than the kernel's answer
	service, err := w.cfg.Kernel.Service(ctx, key)
	if err != nil {
		return no, err
	}
	destinations, err := w.cfg.Kernel.Destinations(ctx, key)
	if err != nil {
		return no, err
	}

	s.packets = known.used(key, service.Stats, time.Now())
	hasOpen := slices.ContainsFunc(destinations, func(d ipvs.DestinationEntry) bool { return d.ActiveConnections > 0 })
	hasEntries := hasOpen || slices.ContainsFunc(destinations, func(d ipvs.DestinationEntry) bool { return d.InactiveConnections > 0 })
	isInUse := s.packets == yes || hasOpen && s.trustsOpen
	hasUnlisted := s.packets != no && (!hasEntries || service.Flags&ipvs.OnePacket != 0)
	switch {
	case isInUse && len(s.Takers) == 0, hasUnlisted:
		return yes, nil
	case hasEntries:
		return perhaps, nil
	}
	return no, nil
}

// readConnections marks the suspects that have clients in the connection table.
func (w *Watcher) readConnections(ctx context.Context, effective ipvs.Effective, suspects map[ipvs.ServiceKey]*suspect) error {
	if w.cfg.OffHost {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	select {
	case w.turn <- struct{}{}:
		defer func() { <-w.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}

	table := effective.Merged()
	byAddress := map[netip.Addr][]*suspect{} // those with a firewall mark have the zero address
	for key, s := range suspects {
		byAddress[key.Addr] = append(byAddress[key.Addr], s)
	}

	return w.cfg.Connections(ctx, func(c *conns.Connection) error {
		for _, a := range [...]netip.Addr{c.Virtual.Addr(), {}} {
			for _, s := range byAddress[a] {
				if !s.lost && s.isClient(c) && belongs(table, s.Service, c) && !w.isProbe(effective, s.Service, c) {
					s.seen = true
					s.lost = !slices.ContainsFunc(s.Takers, func(k ipvs.ServiceKey) bool { return k.Covers(ipvs.Protocol(c.Protocol), c.Virtual) })
				}
			}
		}
		return nil
	})
}

// isClient reports whether c is open, or had a packet in the last impact.ClientMemory. Each packet restarts its timer.
func (s *suspect) isClient(c *conns.Connection) bool {
	silence := time.Duration(int64(c.Timeout)-int64(c.Left)) * time.Second
	isOpen := c.Flags&conns.Inactive == 0 && s.trustsOpen
	return c.Flags&conns.Template == 0 && (isOpen || silence <= impact.ClientMemory)
}

// belongs reports whether c is, or may be, a connection of the service.
func belongs(table ipvs.Table, service ipvs.ServiceKey, c *conns.Connection) bool {
	byAddress := table.ServiceFor(ipvs.Protocol(c.Protocol), c.Virtual)
	switch {
	case ipvs.FamilyOf(c.Virtual.Addr()) != service.Family:
		return false
	case c.Exact && c.Mark != 0:
		return c.Mark == table.KernelKey(service).FWMark
	case service.FWMark == 0:
		return byAddress != nil && byAddress.Key == service
	case !c.Guessed:
		return c.Mark == service.FWMark
	}

	// Several services have its server. If one of them has its address too, the client does not need the mark.
	marked := table.Service(service)
	isItsServer := func(d ipvs.Destination) bool { return d.Addr.Addr() == c.Server.Addr() }
	return byAddress == nil && marked != nil && slices.ContainsFunc(marked.Destinations, isItsServer)
}

// isProbe reports whether c is from a health check through the service. Without its mark, only its source shows that.
func (w *Watcher) isProbe(effective ipvs.Effective, service ipvs.ServiceKey, c *conns.Connection) bool {
	return effective.ProbeMark(service, c.Server) != 0 && w.cfg.IsDirector(c.Client.Addr())
}
