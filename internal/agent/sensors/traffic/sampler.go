package traffic

import (
	"context"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/reconcile"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/kernel"
)

const (
	// maxSampled is the maximum number of services and destinations in a kernel's table that is read for a request.
	// That takes a few milliseconds.
	maxSampled = 2000
	// sampleInterval is the shortest time between two such reads. The kernel updates its counters every 2 s.
	sampleInterval = time.Second
	// sampleTimeout is the longest time that a request waits for the kernel.
	sampleTimeout = time.Second
)

// A sampler reads the traffic counters from this host's kernel, but only while someone is asking for them. The
// converge loop's scans also include them, but may be minutes old if the table is large.
type sampler struct {
	kernel  reconcile.Kernel
	counter Counter // the same kernel; nil = it cannot count

	turn    chan struct{} // size 1: held by the reading goroutine, which owns the fields below
	began   time.Time     // the last read of the whole table
	read    time.Time     // the end of the last successful one; zero = none
	traffic ipvs.Traffic  // its result
}

// all returns the counters of all services, and the time at which they were read. For a table with more than
// maxSampled objects, they come from the last scan.
func (s *sampler) all(ctx context.Context, objects int, scan reconcile.Status) (ipvs.Traffic, time.Time) {
	if objects > maxSampled || !s.take(ctx) {
		return scan.Traffic, scan.LastFull
	}
	defer s.leave()
	if time.Since(s.began) >= sampleInterval {
		s.began = time.Now()
		ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
		defer cancel()
		var traffic ipvs.Traffic
		if _, err := s.kernel.Table(ctx, kernel.Traffic(&traffic)); err == nil { // status reports errors
			s.traffic, s.read = traffic, time.Now()
		}
	}
	if s.read.Before(scan.LastFull) {
		return scan.Traffic, scan.LastFull
	}
	return s.traffic, s.read
}

// one returns the destinations of a service in the kernel, by address, and the time at which they were read, which
// is zero if the kernel does not report them.
func (s *sampler) one(ctx context.Context, key ipvs.ServiceKey) (map[netip.AddrPort]ipvs.DestinationEntry, time.Time) {
	if s.counter == nil || !s.take(ctx) {
		return nil, time.Time{}
	}
	defer s.leave()
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	entries, err := s.counter.Destinations(ctx, key)
	if err != nil { // the report includes the service's fault
		return nil, time.Time{}
	}
	found := make(map[netip.AddrPort]ipvs.DestinationEntry, len(entries))
	for _, e := range entries {
		found[e.Addr] = e
	}
	return found, time.Now()
}

// take waits for its turn to read. It returns false if ctx ends first.
func (s *sampler) take(ctx context.Context) bool {
	select {
	case s.turn <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s *sampler) leave() { <-s.turn }
