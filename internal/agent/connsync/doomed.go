package connsync

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// The owner's list may be older than a removal that has already emptied this kernel. A comparison would then make late copies
// of all connections of that server, so it leaves them out.

const (
	// rememberFor is longer than a comparison can last.
	rememberFor = 6 * time.Minute
	// maxDepartures limits the memory. The search for late copies deals with what is forgotten.
	maxDepartures = 1024
)

// departures are the recent changes of the table that have removed servers, the oldest first. They are immutable.
type departures struct {
	table ipvs.Table // after all of them
	list  []departure
}

type departure struct {
	at      time.Duration // since boot
	servers removals
}

// then returns d with the change to table.
func (d *departures) then(table ipvs.Table, now time.Duration) *departures {
	list := d.list
	for len(list) > 0 && (len(list) >= maxDepartures || now-list[0].at > rememberFor) {
		list = list[1:]
	}

	servers := removals{}
	servers.note(d.table, table)
	if len(servers) > 0 {
		list = append(slices.Clip(list), departure{now, servers})
	}
	return &departures{table, list}
}

// doomedSince returns a function that reports whether the server of a connection has left since a time, and is not back. It
// returns nil if no server has left.
func (d *departures) doomedSince(since time.Duration) func(*conns.Connection) bool {
	removed := removals{}
	for _, one := range d.list {
		if one.at < since {
			continue
		}
		for service, servers := range one.servers {
			removed[service] = append(removed[service], servers...)
		}
	}
	if len(removed) == 0 {
		return nil
	}

	return func(c *conns.Connection) bool {
		service := serviceOfConnection(d.table, c)
		isItsServer := func(present ipvs.Destination) bool { return overlap(present.Addr, c.Server) }
		return service != nil && removed.isOut(service.Key, c.Server) && !slices.ContainsFunc(service.Destinations, isItsServer)
	}
}

// doomed answers conns.Follower.Doomed.
func (s *Sync) doomed(began time.Duration) func(*conns.Connection) bool {
	// This kernel may be ahead of the published departures, and the owner's may be behind them.
	latest := s.departures.Load().then(s.replica.State().Effective().Table(), began)
	isDoomed := latest.doomedSince(began - lateTime)
	if isDoomed == nil || !endsRemoved() {
		return nil
	}
	return isDoomed
}
