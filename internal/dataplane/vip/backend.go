package vip

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/fib"
	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/neighbor"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
)

// backend is the Keeper's access to the kernel.
type backend struct {
	fence         packetFence
	choice        fenceChoice // nil: there is only one kind of fence
	relays        relayer     // nil: the fence is off
	network       network
	routes        routes
	routeWriter   routeWriter
	foreignRoutes foreignRoutes
	announcer     announcer
	watchLinks    func(ctx context.Context, changed func()) // calls changed when interfaces, addresses or tc filters change, until ctx is done
	watchRoutes   func(ctx context.Context, changed func()) // calls changed when routes change, until ctx is done
	endTranslated func(map[Address]bool) error              // nil: the host translates nothing
	alarm         alarm
	untilBeat     func(time.Duration) time.Duration // quiet.UntilBeat
	glance        func()                            // checks what no notification reports and cannot wait for a scan; never waits, and may call scanSoon
	close         func()
}

// announcer sends and receives announcements. See neighbor.Sockets for the methods.
type announcer interface {
	Listen(links []neighbor.Link) error
	Receive(on bool) error
	Announce(l host.Link, a netip.Addr, second bool) error
	Close()
}

// fenceChoice is what the Keeper needs of fences beside the packetFence.
type fenceChoice interface {
	inUse() (kind FenceKind, reason string)
	upkeep(uplinks []int) func() error
	rest() error
}

// openBackend opens sockets in the network namespace of the calling thread. The fence calls scanSoon if it needs upkeep.
func openBackend(kind FenceKind, log *slog.Logger, scanSoon func(), h neighbor.OnAnnouncement) (b backend, err error) {
	var opened []func()
	closeAll := func() {
		for _, close := range slices.Backward(opened) {
			close()
		}
	}
	defer func() {
		if err != nil {
			closeAll()
		}
	}()
	keeperNet, err := openNetwork()
	if err != nil {
		return b, err
	}
	opened = append(opened, keeperNet.Close)
	routesNet, err := openNetwork()
	if err != nil {
		return b, err
	}
	opened = append(opened, routesNet.Close)
	var changes [3]host.Subscription
	for i, interest := range []host.Interest{linkChanges, routeChanges, {Groups: host.LinkChanges}} {
		if changes[i], err = host.Subscribe(interest); err != nil {
			return b, fmt.Errorf("subscribe to interface and route changes: %w", err)
		}
		opened = append(opened, changes[i].Close)
	}
	f, err := openFences(kind, log, scanSoon)
	if err != nil {
		return b, err
	}
	writer, reader := fib.New(), fib.New()
	opened = append(opened, f.Close, writer.Close, reader.Close)
	if err := cmp.Or(writer.Open(), reader.Open()); err != nil {
		return b, err
	}
	timer, err := quiet.NewTimer()
	if err != nil {
		return b, err
	}
	opened = append(opened, timer.Stop)
	watchLinks := func(ctx context.Context, changed func()) {
		var ports sync.WaitGroup
		defer ports.Wait()
		ports.Go(func() { changes[2].Run(ctx, f.bpf.FollowPorts) }) // a scan would be too late
		changes[0].Run(ctx, changed)
	}
	b = backend{
		alarm: alarm{timer.C, timer.Reset}, untilBeat: quiet.UntilBeat, glance: f.ruleset.glance,
		fence: f, choice: f, network: keeperNet, routes: routesNet, routeWriter: writer, foreignRoutes: reader.Foreign,
		announcer: neighbor.NewSockets(h), watchLinks: watchLinks, watchRoutes: changes[1].Run, endTranslated: endTranslated, close: closeAll,
	}
	if kind != noFence {
		b.relays = relaying{&f.nft, f}
	}
	return b, nil
}
