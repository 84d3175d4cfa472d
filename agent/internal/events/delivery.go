package events

import (
	"context"
	"os"
	"time"
)

// outliving returns a context that ends the given time after ctx, or when end is called.
func outliving(ctx context.Context, by time.Duration) (life context.Context, end func()) {
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(by, cancel) })
	return life, func() { stop(); cancel() }
}

// backoff returns the delay after a number of failures: 1 s, doubled each time, at most 1 min.
func backoff(failures int) time.Duration { return min(time.Second<<min(failures, 6), time.Minute) }

// replace replaces the content of a file. Unlike durable.Replace, it does not survive a host crash.
func replace(path string, data []byte) error {
	if err := os.WriteFile(path+".new", data, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}
