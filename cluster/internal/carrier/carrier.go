// Package carrier knows when the interface of the cluster address last had no carrier. That tells a pulled cable from
// a stalled host: both are silent for a while, but only the stall is a reason for a longer lease.
package carrier

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	// A link that has failed flapCount times within flapTime is no pulled cable, and will probably fail again.
	flapCount = 3
	flapTime  = time.Minute
	// recent is how long a loss is reported after its end.
	recent = 5 * time.Second

	// stallTime is a gap between two scans that shows a stall of this host, which no cable excuses.
	stallTime = time.Second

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
	// scanned is the time of the last Set. stalled means that there was a gap during the newest loss, or soon after.
	scanned time.Duration
	stalled bool

	// index is that of the interface; 0: unknown.
	index atomic.Int64
}

// Set takes the state of the carrier. While it returns true, the next call must follow soon.
func (l *Log) Set(now time.Duration, up bool) (watches bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	overtaken := now < l.scanned
	if overtaken {
		return true
	}
	l.stalled = l.stalled || now-l.scanned > stallTime
	switch {
	case up && l.down:
		l.ended = now
	case !up && !l.down:
		copy(l.began[1:], l.began[:])
		l.began[0], l.stalled = now, false
	}
	l.down, l.scanned = !up, now
	return l.down || l.ended != 0 && now-l.ended <= recent
}

// Last returns the loss that has just ended. It returns nil if there is none, if the link flaps, or if this host has
// stalled too.
func (l *Log) Last(now time.Duration) *Loss {
	// The first answer after the loss counts, and may be faster than Follow.
	if l.isDown() {
		l.scan(now)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	oldest := l.began[flapCount-1]
	flaps := oldest != 0 && l.began[0]-oldest < flapTime
	over := l.ended != 0 && !l.down && now-l.ended <= recent
	stalled := l.stalled || now-l.scanned > stallTime
	if !over || flaps || stalled {
		return nil
	}
	return &Loss{Began: now - l.began[0], Ended: now - l.ended}
}

func (l *Log) isDown() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.down
}

// scan reads the interface, and returns when to do so again at the latest.
func (l *Log) scan(now time.Duration) time.Duration {
	index := int(l.index.Load())
	if index == 0 {
		return scanRetry
	}
	link, err := host.LinkAt(index)
	switch {
	case err != nil:
		l.index.Store(0)
		return scanRetry
	case l.Set(now, link.Up && link.LowerUp):
		return minScanInterval
	}
	return maxScanInterval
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
	for ctx.Err() == nil {
		// The interface is remembered, because a network manager may remove the address with the carrier.
		if l.index.Load() == 0 {
			l.index.Store(int64(indexOf(address)))
		}
		if limit := l.scan(now()); notify.Sleep(ctx, minScanInterval) {
			await(ctx, limit)
		}
	}
	return nil
}

// indexOf returns the interface that has the address, or 0 if it finds none, also because of an error.
func indexOf(address netip.Addr) int {
	all, _ := host.Addresses()
	for _, a := range all {
		if a.Prefix.Addr() == address.WithZone("").Unmap() {
			return a.Index
		}
	}
	return 0
}
