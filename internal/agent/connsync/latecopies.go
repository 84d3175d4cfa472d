package connsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/peers"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// A late copy is an entry whose sync record has reached this kernel after the removal of its server. It has no destination,
// so the kernel never ends it. A standby's comparisons would, but after a move its client stays with the removed server.

const (
	// lateTime is how long after a removal such records may come.
	lateTime = syncd.FlushTime + 500*time.Millisecond
	// A large table is searched less often: the pause is lateShare times as long as a read, up to maxLatePause.
	lateShare, maxLatePause = 20, 30 * time.Second
	// maxLateCopies limits the memory of one search.
	maxLateCopies = 1 << 16
)

// removals has the servers that have left each service.
type removals map[ipvs.ServiceKey][]netip.AddrPort

// note adds the servers that before has, and after lacks. A service that is gone has no kernel table to follow.
func (r removals) note(before, after ipvs.Table) {
	for have, want := range ipvs.Unshared(before, after) {
		if have == nil || want == nil {
			continue
		}
		for _, d := range have.Destinations {
			if _, stays := want.Destination(d.Addr); !stays && !slices.Contains(r[have.Key], d.Addr) {
				r[have.Key] = append(r[have.Key], d.Addr)
			}
		}
	}
}

// isOut reports whether server has left service.
func (r removals) isOut(service ipvs.ServiceKey, server netip.AddrPort) bool {
	return slices.ContainsFunc(r[service], func(out netip.AddrPort) bool { return overlap(out, server) })
}

// endsRemoved reports whether this kernel ends the connections of a removed server.
func endsRemoved() bool {
	expires, _ := host.Sysctl("net/ipv4/vs/expire_nodest_conn") // a sysctl that this host lacks is off
	return expires == "1"
}

// endLateCopies searches this kernel some time after each removal, until ctx ends. Follow wakes it.
func (s *Sync) endLateCopies(ctx context.Context) error {
	var (
		seen ipvs.Table
		ripe removals
		due  <-chan time.Time
	)
	young := removals{}
	for {
		changed, table := s.effective.Changed(), *s.effective.Get()
		young.note(seen, table)
		seen = table
		s.departures.Store(s.departures.Load().then(table, boottime.Now()))

		if due == nil && len(young) > 0 {
			ripe, young = young, removals{}
			due = time.After(min(max(lateTime, lateShare*s.table.Cost()), maxLatePause))
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-due:
			due = nil
			if err := s.redirectLateCopies(ctx, table, ripe); err != nil && ctx.Err() == nil {
				s.log.Warn("cannot end all connections of removed servers; after a move, their clients may stay with them", "error", err)
			}
		}
	}
}

func (s *Sync) redirectLateCopies(ctx context.Context, table ipvs.Table, removed removals) error {
	getsCopies := synchronises(table) && len(peers.Directors(s.node.State())) > 1
	if !endsRemoved() || !getsCopies {
		return nil
	}

	search := lateSearch{kernel: s.kernel, table: table, removed: removed}
	found, err := search.find(ctx, s.table.Peek)
	if len(found) == 0 {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	daemon, noDaemon := s.loop.Backup(ctx)
	if noDaemon != nil {
		return errors.Join(err, noDaemon)
	}

	list, unread := search.reassign(ctx, found)
	if len(list) > 0 {
		s.log.Info("ending the connections that were copied after the removal of their server", "count", len(list))
	}
	return errors.Join(err, unread, s.standby.Redirect(ctx, daemon, list))
}

// A lateSearch looks for the late copies of some removals.
type lateSearch struct {
	kernel interface {
		Destinations(context.Context, ipvs.ServiceKey) ([]ipvs.DestinationEntry, error)
	}
	table   ipvs.Table
	removed removals
	present map[ipvs.ServiceKey][]ipvs.DestinationEntry // what the kernel has in the services of removed
}

// A lateCopy is an entry, and its service.
type lateCopy struct {
	conns.Connection
	service ipvs.ServiceKey
}

// refresh forgets the servers that are back. It asks the kernel, because a director that serves alone does not follow the
// verdicts in the log.
func (l *lateSearch) refresh(ctx context.Context) error {
	l.present = map[ipvs.ServiceKey][]ipvs.DestinationEntry{}
	for key, servers := range l.removed {
		present, err := l.kernel.Destinations(ctx, l.table.KernelKey(key))
		if err != nil && !errors.Is(err, kernel.ErrNoService) {
			return fmt.Errorf("read the servers of %s: %w", key, err)
		}

		out := slices.DeleteFunc(servers, func(server netip.AddrPort) bool {
			return slices.ContainsFunc(present, func(d ipvs.DestinationEntry) bool { return overlap(d.Addr, server) })
		})
		if len(out) == 0 || len(present) == 0 {
			delete(l.removed, key)
		} else {
			l.removed[key], l.present[key] = out, present
		}
	}
	return nil
}

// overlap reports whether a and b may be the same server. Port 0 stands for all ports.
func overlap(a, b netip.AddrPort) bool {
	return a.Addr() == b.Addr() && (a.Port() == b.Port() || a.Port() == 0 || b.Port() == 0)
}

// find returns the entries of the servers that are still out.
func (l *lateSearch) find(ctx context.Context, read func(context.Context, func(*conns.Connection) error) error) (found []lateCopy, err error) {
	if err := l.refresh(ctx); err != nil || len(l.removed) == 0 {
		return nil, err
	}

	err = read(ctx, func(c *conns.Connection) error {
		service := serviceOfCopy(l.table, c)
		if service == nil || !l.removed.isOut(service.Key, c.Server) {
			return nil
		}
		if len(found) == maxLateCopies {
			return fmt.Errorf("there are more than %d", maxLateCopies)
		}

		found = append(found, lateCopy{conns.Connection{Protocol: c.Protocol, Client: c.Client, Virtual: c.Virtual, Server: c.Server}, service.Key})
		return nil
	})
	return found, err
}

// reassign gives each entry a server that gets new clients, and leaves it out if there is none. It asks the kernel again,
// because the entries of a server that has returned during a long search are those of working connections.
func (l *lateSearch) reassign(ctx context.Context, found []lateCopy) (list []conns.Connection, err error) {
	if err := l.refresh(ctx); err != nil {
		return nil, err
	}

	for i, c := range found {
		server := substitute(c.Virtual, l.present[c.service], i)
		if server.IsValid() && l.removed.isOut(c.service, c.Server) {
			c.Server, c.Mark = server, l.table.KernelKey(c.service).FWMark
			list = append(list, c.Connection)
		}
	}
	return list, nil
}

// serviceOfCopy returns the service of an open connection that may be a copy without a destination, or nil.
func serviceOfCopy(table ipvs.Table, c *conns.Connection) *ipvs.Service {
	bound := c.Local || c.Exact && !c.Unbound
	if bound || c.Closed() {
		return nil
	}
	return serviceOfConnection(table, c)
}

// serviceOfConnection returns nil for a template, and if the service is not known for sure.
func serviceOfConnection(table ipvs.Table, c *conns.Connection) *ipvs.Service {
	if c.Guessed || c.Flags&(conns.Template|conns.NoClientPort) != 0 {
		return nil
	}
	if c.Mark == 0 {
		return table.ServiceFor(ipvs.Protocol(c.Protocol), c.Virtual)
	}

	// A mark that only follows from the server may be that of another program's service.
	key := table.WrittenKey(ipvs.ServiceMarked(ipvs.FamilyOf(c.Client.Addr()), c.Mark))
	if !c.Exact && !key.IsList() {
		return nil
	}
	return table.Service(key)
}

// substitute returns the first server from the nth on that could get a new client of virtual, or the zero value.
func substitute(virtual netip.AddrPort, servers []ipvs.DestinationEntry, n int) netip.AddrPort {
	for i := range servers {
		d := servers[(n+i)%len(servers)]
		if d.Weight > 0 && d.Addr.Addr().Is4() == virtual.Addr().Is4() {
			return netip.AddrPortFrom(d.Addr.Addr(), cmp.Or(d.Addr.Port(), virtual.Port()))
		}
	}
	return netip.AddrPort{}
}
