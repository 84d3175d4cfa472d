package kernel

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	// chunkSize is the size of the replies that are decoded together, in bytes: about 200
	// destinations.
	chunkSize = 64 << 10
	chunkRoom = chunkSize + datagram // capacity: the last datagram may exceed chunkSize
	chunks    = 3                    // one being filled, one waiting, one being decoded
)

// Table returns all virtual services with their destinations. It does not validate them, and
// the kernel stores no names or comments. The result is not a snapshot, see Services.
//
// Table uses its own socket. The kernel handles one request at a time across all sockets, so
// other calls, including edits, wait for at most 32 KiB of a list. A second goroutine decodes
// the replies during the read.
func (c *Client) Table(ctx context.Context, opts ...TableOption) (ipvs.Table, error) {
	options := OptionsOf(opts...)
	pace := &pace{times: options.Rest, began: time.Now()}
	var traffic ipvs.Traffic // nil: not wanted
	if options.Traffic != nil {
		traffic = ipvs.Traffic{}
		*options.Traffic = traffic
	}
	services, err := readServices(ctx, c.reading, pace, traffic)
	if err != nil {
		return ipvs.Table{}, err
	}
	services = unique(services, func(s *ipvs.Service) ipvs.ServiceKey { return s.Key })
	full, empty := make(chan *chunk, chunks), make(chan *chunk, chunks) // sending never blocks
	for range chunks {
		empty <- &chunk{}
	}
	var table ipvs.Builder
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		defer close(full)
		return collect(ctx, c.reading, pace, services, full, empty)
	})
	group.Go(func() error {
		var room []ipvs.Destination
		for u := range full {
			var err error
			if room, err = u.decode(room, &table, traffic); err != nil {
				return err
			}
			u.reset()
			empty <- u
		}
		return nil
	})
	if err := group.Wait(); err != nil {
		return ipvs.Table{}, err
	}
	return table.Table(), nil
}

// readServices returns all services without their destinations, and adds their counters to traffic
// unless it is nil.
func readServices(ctx context.Context, l *link, pace *pace, traffic ipvs.Traffic) ([]*ipvs.Service, error) {
	var services []*ipvs.Service
	r := Request{Op: OpServices}
	err := list(ctx, l, r, func() { services = services[:0] }, func(payload []byte) error {
		var raw rawService
		s, err := raw.decode(payload)
		if err != nil {
			return malformed(r, err)
		}
		if traffic != nil {
			stats, err := raw.stats.counters()
			if err != nil {
				return malformed(r, err)
			}
			traffic[s.Key] = ipvs.ServiceTraffic{Totals: stats.Totals(), Rates: stats.Rates}
		}
		services = append(services, &s)
		return pace.read(ctx, len(payload))
	})
	return services, err
}

// collect reads the destinations of services, and sends the undecoded replies to full. It
// leaves out services that no longer exist.
func collect(ctx context.Context, l *link, pace *pace, services []*ipvs.Service, full chan<- *chunk, empty <-chan *chunk) error {
	var u *chunk
	for i, s := range services {
		if u == nil {
			select {
			case u = <-empty:
			case <-ctx.Done(): // the decoder has failed, or the caller has cancelled
				return opError(Request{Op: OpDestinations, Key: s.Key}, ctx.Err())
			}
			u.data = slices.Grow(u.data, chunkRoom)
		}
		there, err := gather(ctx, l, s.Key, u)
		if err != nil {
			return err
		}
		if there {
			u.services, u.ends = append(u.services, s), append(u.ends, len(u.data))
		}
		if size := len(u.data); size >= chunkSize || i == len(services)-1 {
			full <- u
			u = nil
			if err := pace.read(ctx, size); err != nil { // the chunk is decoded during the pause
				return opError(Request{Op: OpDestinations, Key: s.Key}, err)
			}
		}
	}
	return nil
}

// gather appends the destinations of a service to u, and reports whether the service exists.
func gather(ctx context.Context, l *link, key ipvs.ServiceKey, u *chunk) (there bool, err error) {
	start := len(u.data)
	err = list(ctx, l, Request{Op: OpDestinations, Key: key}, func() { u.data = u.data[:start] }, func(payload []byte) error {
		u.data = append(u.data, payload...)
		return nil
	})
	if err == nil && len(u.data) == start { // the kernel also returns an empty list for a missing service
		_, err = readOne(ctx, l, Request{Op: OpService, Key: key}, decodeService)
	}
	if errors.Is(err, os.ErrNotExist) && !errors.Is(err, ErrNoModule) {
		return false, nil
	}
	return err == nil, err
}

// chunk holds the undecoded destinations of several services.
type chunk struct {
	services []*ipvs.Service
	ends     []int // the end of each service's destinations in data
	data     []byte
}

func (u *chunk) reset() { u.services, u.ends, u.data = u.services[:0], u.ends[:0], u.data[:0] }

// decode sets the destinations of the services, sorted and without duplicates, and adds the
// services to table. It uses room as scratch space and returns it, possibly enlarged. Each
// service gets a slice of its own: a part of a larger slice would keep all of it alive in
// every later table that shares the service. decode adds the counters to traffic unless it is nil.
func (u *chunk) decode(room []ipvs.Destination, table *ipvs.Builder, traffic ipvs.Traffic) ([]ipvs.Destination, error) {
	start := 0
	for i, s := range u.services {
		list := room[:0]
		var counted []ipvs.DestinationTraffic
		entries := uint64(0)
		err := walk(u.data[start:u.ends[i]], func(typ uint16, data []byte) error {
			if typ != attrDest {
				return nil
			}
			var raw rawDestination
			d, err := raw.decode(s.Key.Family, data)
			list = append(list, d)
			if err != nil || traffic == nil {
				return err
			}
			entries += uint64(raw.active) + uint64(raw.inactive) + uint64(raw.persistent)
			stats, err := raw.stats.counters()
			counted = append(counted, ipvs.DestinationTraffic{
				Addr: d.Addr, ActiveConnections: raw.active, InactiveConnections: raw.inactive, Totals: stats.Totals(),
			})
			return err
		})
		if err != nil {
			return nil, malformed(Request{Op: OpDestinations, Key: s.Key}, err)
		}
		start = u.ends[i]
		slices.Reverse(list) // the kernel lists the newest first; reversed, most lists are almost sorted
		slices.SortFunc(list, func(a, b ipvs.Destination) int { return a.Addr.Compare(b.Addr) })
		list = slices.CompactFunc(list, func(a, b ipvs.Destination) bool { return a.Addr == b.Addr })
		if len(list) > 0 {
			s.Destinations = slices.Clone(list)
		}
		table.Set(s)
		if len(counted) > 0 {
			slices.SortFunc(counted, func(a, b ipvs.DestinationTraffic) int { return a.Addr.Compare(b.Addr) })
			one := traffic[s.Key]
			one.Destinations, one.Entries = counted, entries
			traffic[s.Key] = one
		}
		room = list
	}
	return room, nil
}
