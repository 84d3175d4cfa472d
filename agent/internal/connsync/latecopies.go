package connsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/agent/internal/peers"
	"github.com/ipvs-ha/ipvs-ha/conns"
	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
	"github.com/ipvs-ha/ipvs-ha/syncd"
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
	expires, _ := host.Sysctl("net/ipv4/vs/expire_nodest_conn") // a sysctl that this host lacks is off
	getsCopies := synchronises(table) && len(peers.Directors(s.node.State())) > 1
	if expires != "1" || !getsCopies {
		return nil
	}

	list, err := lateCopies(ctx, s.kernel, s.table.Peek, table, removed)
	if len(list) == 0 {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	daemon, noDaemon := s.loop.Backup(ctx)
	if noDaemon != nil {
		return errors.Join(err, noDaemon)
	}

	s.log.Info("ending the connections that were copied after the removal of their server", "count", len(list))
	return errors.Join(err, s.standby.Redirect(ctx, daemon, list))
}

// A serverLister is a *kernel.Client.
type serverLister interface {
	Destinations(context.Context, ipvs.ServiceKey) ([]ipvs.DestinationEntry, error)
}

// lateCopies returns the entries of the removed servers, each with a server that gets new clients, if there is one. The
// kernel says which servers are still out, because a director that serves alone does not follow the log's verdicts.
func lateCopies(
	ctx context.Context, k serverLister, read func(context.Context, func(*conns.Connection) error) error, table ipvs.Table, removed removals,
) (list []conns.Connection, err error) {
	present := map[ipvs.ServiceKey][]ipvs.DestinationEntry{}
	for key := range removed {
		present[key], err = k.Destinations(ctx, table.KernelKey(key))
		if errors.Is(err, kernel.ErrNoService) {
			delete(present, key)
		} else if err != nil {
			return nil, fmt.Errorf("read the servers of %s: %w", key, err)
		}
	}

	err = read(ctx, func(c *conns.Connection) error {
		service := serviceOfCopy(table, c)
		if service == nil {
			return nil
		}

		servers, exists := present[service.Key]
		leadsTo := func(server netip.AddrPort) bool {
			return server.Addr() == c.Server.Addr() && (server.Port() == 0 || server.Port() == c.Server.Port())
		}
		isBack := func(d ipvs.DestinationEntry) bool { return leadsTo(d.Addr) }
		if !exists || !slices.ContainsFunc(removed[service.Key], leadsTo) || slices.ContainsFunc(servers, isBack) {
			return nil
		}

		if len(list) == maxLateCopies {
			return fmt.Errorf("there are more than %d", maxLateCopies)
		}
		list = append(list, conns.Connection{
			Protocol: c.Protocol, Client: c.Client, Virtual: c.Virtual,
			Mark: table.KernelKey(service.Key).FWMark, Server: substitute(c, servers, len(list)),
		})
		return nil
	})
	return list, err
}

// serviceOfCopy returns the service of an open connection that may lack a destination, or nil.
func serviceOfCopy(table ipvs.Table, c *conns.Connection) *ipvs.Service {
	bound := c.Exact && !c.Unbound
	if bound || c.Guessed || c.Closed() || c.Flags&(conns.Template|conns.NoClientPort) != 0 {
		return nil
	}

	if c.Mark != 0 {
		return table.Service(table.WrittenKey(ipvs.ServiceMarked(ipvs.FamilyOf(c.Client.Addr()), c.Mark)))
	}
	return table.ServiceFor(ipvs.Protocol(c.Protocol), c.Virtual)
}

// substitute returns the first server from the nth on that could get c, or else the one that c has.
func substitute(c *conns.Connection, servers []ipvs.DestinationEntry, n int) netip.AddrPort {
	for i := range servers {
		d := servers[(n+i)%len(servers)]
		if d.Weight > 0 && d.Addr.Addr().Is4() == c.Client.Addr().Is4() {
			return netip.AddrPortFrom(d.Addr.Addr(), cmp.Or(d.Addr.Port(), c.Virtual.Port()))
		}
	}
	return c.Server
}
