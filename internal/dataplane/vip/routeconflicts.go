package vip

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/internal/fib"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// foreignRoutes lists the routes and rules of other programs. See fib.Conn.Foreign.
type foreignRoutes func(ctx context.Context, visit func(fib.Entry)) error

// conflicts finds the routes and rules of other programs that are in the way of those of the VIPs, on a
// standby too. Like gateways it has its own goroutine, because a read can take seconds.
type conflicts struct {
	wake    notify.Ping
	changed func() // must not block

	mu     sync.Mutex
	wanted map[fib.Entry]fib.Entry // by slot; replaced, never modified
	found  map[fib.Entry]fib.Entry // the foreign entry, by the wanted one
	err    error                   // of the last read
}

// check sets the entries to watch, and returns their known conflicts.
func (c *conflicts) check(list []attachment) ([]fault.Fault, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var faults []fault.Fault
	wanted := make(map[fib.Entry]fib.Entry, len(list))
	for _, a := range list {
		wanted[a.Slot()] = a.Entry
		if other, ok := c.found[a.Entry]; ok {
			key := "metric or table"
			if a.Rule {
				key = "priority"
			}
			faults = append(faults, a.fault("this host already has a "+other.String()+" that ipvs-ha did not add: remove it, or choose another "+key))
		}
	}
	if !maps.Equal(wanted, c.wanted) {
		c.wanted = wanted
		c.wake.Send()
	}
	return faults, c.err
}

// run looks for conflicts until ctx is done. It polls, because routes can vanish without a notification.
func (c *conflicts) run(ctx context.Context, list foreignRoutes) {
	for next := maxRouteInterval; c.wake.Sleep(ctx, next); {
		began := time.Now()
		next = maxRouteInterval
		if c.read(ctx, list) {
			next = maxScanInterval
		}
		notify.Sleep(ctx, (routesShare-1)*time.Since(began))
	}
}

// read looks for conflicts once, and reports whether there is anything to watch.
func (c *conflicts) read(ctx context.Context, list foreignRoutes) bool {
	c.mu.Lock()
	wanted := c.wanted
	c.mu.Unlock()
	found := map[fib.Entry]fib.Entry{}
	var err error
	if len(wanted) > 0 {
		err = list(ctx, func(other fib.Entry) {
			if own, ok := wanted[other.Slot()]; ok && !(own.Rule && own == other) { // equal rules coexist
				found[own] = other
			}
		})
	}
	if ctx.Err() != nil {
		return false
	}
	c.mu.Lock()
	changed := err == nil && !maps.Equal(found, c.found)
	if c.err = err; changed {
		c.found = found
	}
	c.mu.Unlock()
	if changed {
		c.changed()
	}
	return len(wanted) > 0
}
