package track

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// listEvery is the longest time between two listings of the interfaces. A change triggers one at once.
	listEvery = 5 * time.Second
	// listPause is the shortest time between two listings, for hosts whose interfaces change all the
	// time.
	listPause = 100 * time.Millisecond
)

// interfaceLister returns the interfaces of a host.
type interfaceLister func() ([]net.Interface, error)

var listInterfaces interfaceLister = net.Interfaces

// watchInterfaces lists the interfaces when one has changed, and every listEvery.
func (t *Tracker) watchInterfaces(ctx context.Context) {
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
	for failed := false; ; {
		interfaces, err := t.list()
		if err != nil && !failed {
			t.log.Warn("cannot list the network interfaces", "error", err)
		}
		if failed = err != nil; !failed {
			for _, name := range t.interfaces {
				t.set(key{object: name}, fault.Fault{Code: fault.TrackedInterface, Message: problem(interfaces, name)})
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(listPause):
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
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, &netlink.Config{Groups: 1 << (unix.RTNLGRP_LINK - 1)})
	if err != nil {
		return fmt.Errorf("subscribe to changes of interfaces: %w", err)
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	for {
		_, err := conn.Receive()
		if ctx.Err() != nil {
			return nil
		}
		changed.Send()
		if err != nil { // notifications were lost
			time.Sleep(listPause)
		}
	}
}

// problem describes the fault of the named interface, or returns "" if there is none.
func problem(interfaces []net.Interface, name string) string {
	i := slices.IndexFunc(interfaces, func(i net.Interface) bool { return i.Name == name })
	switch {
	case i < 0:
		return "there is no interface " + name
	case interfaces[i].Flags&net.FlagUp == 0:
		return "interface " + name + " is switched off"
	case interfaces[i].Flags&net.FlagRunning == 0:
		return "interface " + name + " has no carrier"
	}
	return ""
}
