// Package carrier knows when the interface of the cluster address last had no carrier. That tells a pulled cable from
// a stalled host: both are silent for a while, but only the stall is a reason for a longer lease.
package carrier

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// A link that has failed flapCount times within flapTime is no pulled cable, and will probably fail again.
	flapCount = 3
	flapTime  = time.Minute
	// recent is how long a loss is reported after its end.
	recent = 5 * time.Second

	minScanInterval = 100 * time.Millisecond
	maxScanInterval = time.Hour
	scanRetry       = 30 * time.Second
)

// A Loss says how long ago the carrier was lost, and how long ago it returned.
type Loss struct {
	Began time.Duration `json:"began"`
	Ended time.Duration `json:"ended"`
}

// A Log has the last losses. Times are since boot. Any goroutine may use it.
type Log struct {
	mu sync.Mutex
	// began has the newest loss first.
	began [flapCount]time.Duration
	ended time.Duration
	down  bool
}

// Set takes the state of the carrier.
func (l *Log) Set(now time.Duration, up bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case up && l.down:
		l.ended = now
	case !up && !l.down:
		copy(l.began[1:], l.began[:])
		l.began[0] = now
	}
	l.down = !up
}

// Last returns the loss that has just ended, or nil if there is none, or if the link flaps.
func (l *Log) Last(now time.Duration) *Loss {
	l.mu.Lock()
	defer l.mu.Unlock()
	oldest := l.began[flapCount-1]
	flaps := oldest != 0 && l.began[0]-oldest < flapTime
	over := l.ended != 0 && !l.down
	if !over || flaps || now-l.ended > recent {
		return nil
	}
	return &Loss{Began: now - l.began[0], Ended: now - l.ended}
}

// Follow calls Set for the interface with that address, until ctx ends. Tests with a fake clock pass await, which
// replaces the wait for a changed interface.
func (l *Log) Follow(ctx context.Context, address netip.Addr, now func() time.Duration, await func(context.Context, time.Duration)) error {
	changes, err := host.Subscribe(host.Interest{Groups: host.LinkChanges})
	if err != nil {
		return fmt.Errorf("follow the interfaces: %w", err)
	}
	defer changes.Close()
	if await == nil {
		await = changes.Await
	}
	// The interface is remembered, because a network manager may remove the address with the carrier.
	for index := 0; ctx.Err() == nil; {
		if index == 0 {
			index = indexOf(address)
		}
		limit := maxScanInterval
		if link, err := host.LinkAt(index); err == nil {
			l.Set(now(), link.Up && link.LowerUp)
		} else {
			index, limit = 0, scanRetry
		}
		if notify.Sleep(ctx, minScanInterval) {
			await(ctx, limit)
		}
	}
	return nil
}

// indexOf returns the interface that has the address, or 0 if none is found.
func indexOf(address netip.Addr) int {
	all, _ := host.Addresses() // the caller tries again
	for _, a := range all {
		if a.Prefix.Addr() == address.WithZone("").Unmap() {
			return a.Index
		}
	}
	return 0
}
