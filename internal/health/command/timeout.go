package command

import (
	"context"
	"errors"
	"time"
)

// timeoutSteps is the number of parts in which WithTimeout counts. A pause of any length uses up one.
const timeoutSteps = 10

// WithTimeout is context.WithTimeout for a command that must get its time. It leaves out the pauses of this host, as of
// a virtual machine during a snapshot, in which the command could not run either.
func WithTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		for range timeoutSteps {
			select {
			case <-ctx.Done():
				return
			case <-time.After(timeout / timeoutSteps):
			}
		}
		cancel(context.DeadlineExceeded)
	}()
	return timed{ctx}, func() { cancel(nil) }
}

// timed is a context whose error tells the end of its time from a cancellation.
type timed struct{ context.Context }

func (t timed) Err() error {
	err := t.Context.Err()
	if err != nil && errors.Is(context.Cause(t.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}
