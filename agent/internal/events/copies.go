package events

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/api"
	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/quiet"
)

const (
	copyInterval = 10 * time.Second
	// copyDelay follows an event of this node. By then a move is over, and the other side has recorded it.
	copyDelay = time.Second
)

// Run copies the events of the other members into memory until ctx ends. They are needed most when a member is down.
func (c *Collector) Run(ctx context.Context) error {
	for gaps := (gapWatch{looked: time.Now()}); ctx.Err() == nil; {
		added, began := c.events.Added(), time.Now()
		c.updateCopies(ctx)
		gaps.record(c, began)
		select {
		case <-ctx.Done():
		case <-time.After(quiet.UntilBeat(copyInterval)):
		case <-added:
			notify.Sleep(ctx, copyDelay)
		}
	}
	return nil
}

// updateCopies fetches the events that the copies lack, and forgets former members.
func (c *Collector) updateCopies(ctx context.Context) {
	members := c.node.State().Members
	for id := range c.copies.Range {
		if !slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID == id }) {
			c.copies.Delete(id)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, eventsTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, m := range members {
		if m.Local || !m.Reachable || m.Waiting != "" {
			c.copyOf(m).current.Store(false)
			continue
		}
		wg.Go(func() {
			kept := c.copyOf(m)
			list, err := c.memberEvents(ctx, m, Request{After: kept.number, Limit: maxEvents})
			if kept.current.Store(err == nil); err == nil {
				known := func(e api.Event) bool { return api.EventNumber(e.ID) <= kept.number } // 0.1.0 ignores After
				kept.restore(slices.DeleteFunc(list, known))
				c.copies.Store(m.ID, kept)
			}
		})
	}
	wg.Wait()
}

// copyOf returns the copied events of m, which may be none.
func (c *Collector) copyOf(m cluster.Member) *Log {
	if kept, found := c.copies.Load(m.ID); found {
		return kept.(*Log)
	}
	return &Log{log: c.events.log}
}
