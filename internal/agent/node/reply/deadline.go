package reply

import (
	"context"
	"time"
)

// Margin is subtracted from the caller's deadline, so that the answer about a slow
// kernel still reaches the caller. At most a quarter of the remaining time is subtracted.
const Margin = 200 * time.Millisecond

// InTime returns a context that ends early enough for an answer to reach the caller. See Margin.
func InTime(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-min(Margin, time.Until(deadline)/4)))
}
