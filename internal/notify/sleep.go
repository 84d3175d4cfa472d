package notify

import (
	"context"
	"time"
)

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool { return Ping(nil).Sleep(ctx, d) }

// Sleep waits for d, or until the ping is pending, and receives it. It returns false if ctx ends first.
func (p Ping) Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
	case <-p:
	}
	return true
}
