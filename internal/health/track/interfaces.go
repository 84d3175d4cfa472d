package track

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// listEvery is the longest time between two listings of the interfaces. A change triggers one at once.
	listEvery = 5 * time.Second
	// listPause is the shortest time between two listings, for hosts whose interfaces change all the
	// time.
	listPause = 100 * time.Millisecond
)

// interfaceFlags returns whether an interface is up and running. The kernel looks the name up, so that
// alternative names work.
func interfaceFlags(name string) (flags net.Flags, exists bool, err error) {
	link, err := host.LinkNamed(name)
	if host.IsMissing(err) {
		return 0, false, nil
	}
	return link.Flags, err == nil, err
}

// watchInterfaces lists the interfaces when one has changed, and every listEvery.
func (t *Tracker) watchInterfaces(ctx context.Context, entries []*entry) {
	changed := notify.NewPing()
	var subscribed sync.WaitGroup
	defer subscribed.Wait()
	subscribed.Go(func() {
		if err := t.subscribe(ctx, changed); err != nil {
			t.log.Warn("the kernel does not report changes of the network interfaces; listing them at intervals", "interval", listEvery, "error", err)
		}
	})
	tick := time.NewTicker(listEvery)
	defer tick.Stop()
	for {
		for _, e := range entries {
			if flags, exists, err := t.flags(e.Interface); err != nil {
				t.setUnknown(e, err.Error())
			} else {
				t.set(e, e.outcome(host.Problem(e.Interface, flags, exists)))
			}
		}
		if !notify.Sleep(ctx, listPause) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-tick.C:
		}
	}
}

// subscribeInterfaces sends a ping for each change of an interface of this host, until ctx ends. If it
// cannot subscribe to the changes, it returns an error at once.
func subscribeInterfaces(ctx context.Context, changed notify.Ping) error {
	changes, err := host.Subscribe(host.Interest{Groups: host.LinkChanges, Pause: listPause})
	if err != nil {
		return fmt.Errorf("subscribe to changes of interfaces: %w", err)
	}
	changes.Run(ctx, changed.Send)
	return nil
}
