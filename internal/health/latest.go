package health

import (
	"context"
	"time"
)

// An Outcome is what one probe has found. It may contradict the target's Result, which needs several in a row.
type Outcome struct {
	Passed bool
	// AtMost means that the server may have answered about 25 ms sooner than Took says, because the answers to plain
	// TCP checks are collected in batches.
	AtMost bool
	// Reason says why the probe failed.
	Reason string
	Ended  time.Time
	Took   time.Duration

	heard hearing
}

// Latest returns the outcome of the newest probe of each of these targets that has one. It waits for Run, so that
// probes need not publish what hardly anybody reads. The only error is that of ctx.
func (p *Prober) Latest(ctx context.Context, targets []Target) (map[Target]Outcome, error) {
	found, done := map[Target]Outcome{}, make(chan struct{})
	query := func(l *loop) {
		defer close(done)
		for _, t := range targets {
			if one := l.probes[t]; one != nil && !one.latest.Ended.IsZero() {
				found[t] = one.latest
			}
		}
	}
	select {
	case p.queries <- query:
		<-done
		return found, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
