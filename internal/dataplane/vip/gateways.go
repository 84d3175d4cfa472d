package vip

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// maxRouteInterval is the longest time between two reads of the routes. The kernel sends no
	// notification for routes that disappear with an interface or an address.
	maxRouteInterval = time.Minute
	// minRouteInterval is the shortest time between two reads, for hosts whose routes change all
	// the time.
	minRouteInterval = 100 * time.Millisecond
	// routesShare limits reading to one part in routesShare of the time: a million routes take
	// seconds.
	routesShare = 20
	// routeRetry is the time between a failed read and the next one.
	routeRetry = time.Second
	// rereadPatience is how long a question waits for a new read. With very many routes, it gets the last one.
	rereadPatience = 4 * minRouteInterval
)

// gateways holds the next hops of this host's routes. A host that took the address of its own gateway
// would cut itself off. A dedicated goroutine reads the routes, at startup and after changes,
// because a read can take seconds and the Keeper must not wait.
type gateways struct {
	routes  routes
	log     *slog.Logger
	wake    notify.Ping   // requests a read of the routes
	changed func()        // called when hops or err change; must not block
	ended   notify.Change // a read has ended

	mu    sync.Mutex
	hops  map[netip.Addr]bool // nil: not read yet; replaced, never modified
	err   error               // error of the last read
	began time.Time           // of the last read
}

func newGateways(log *slog.Logger) *gateways {
	return &gateways{log: log, wake: notify.NewPing(), changed: func() {}}
}

// current returns the next hops, nil if they have never been read, and the error of the last read.
func (g *gateways) current() (map[netip.Addr]bool, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.hops, g.err
}

// about is current for a question about these addresses. The last read may have a route that was removed a moment ago,
// so it is repeated before it speaks against one of them.
func (g *gateways) about(ctx context.Context, all []Address) (map[netip.Addr]bool, error) {
	hops, _ := g.current()
	if slices.ContainsFunc(all, func(a Address) bool { return hops[a.Addr()] }) {
		g.awaitReread(ctx)
	}
	return g.current()
}

// awaitReread returns when a read that began after the call has ended, or after rereadPatience.
func (g *gateways) awaitReread(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, rereadPatience)
	defer cancel()

	asked := time.Now()
	g.wake.Send()
	for ctx.Err() == nil {
		ended := g.ended.Next()
		g.mu.Lock()
		fresh := !g.began.Before(asked)
		g.mu.Unlock()
		if fresh {
			return
		}

		select {
		case <-ended:
		case <-ctx.Done():
		}
	}
}

// run reads the routes until ctx is done.
func (g *gateways) run(ctx context.Context) {
	for {
		began := time.Now()
		err := g.read(ctx)
		gap, next := max(minRouteInterval, (routesShare-1)*time.Since(began)), maxRouteInterval
		if err != nil {
			next = routeRetry
		}
		if !notify.Sleep(ctx, gap) || !g.wake.Sleep(ctx, next-gap) {
			return
		}
	}
}

// read reads the routes once. After a failure the previous next hops stay valid.
func (g *gateways) read(ctx context.Context) error {
	began := time.Now()
	hops, err := g.routes.NextHops(ctx)
	if ctx.Err() != nil {
		return nil
	}
	g.mu.Lock()
	before, failed := g.hops, g.err
	g.began = began
	g.err = err
	if err == nil {
		g.hops = hops
	}
	g.mu.Unlock()
	g.ended.Tell()
	if err != nil {
		g.log.Error("read the routes of this host", "error", err)
	}
	// Even where routes change constantly, the next hops hardly ever do.
	if err != nil || failed != nil || before == nil || !maps.Equal(before, hops) {
		g.changed()
	}
	return err
}
