package turn

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// holdPause is the time between two attempts to connect to the agent. The agent waits much longer.
const holdPause = 250 * time.Millisecond

// A hold shows the agent that the process of a turn lives.
type hold struct {
	recorded atomic.Bool // an agent has recorded the turn, and ends it if this process does not
	stop     func()
}

// startHold keeps connecting until stop is called: the agent may restart, also as a newer release. It returns after the
// first attempt, or when ctx ends.
func startHold(ctx context.Context, connect func(ctx context.Context, held func()) error) *hold {
	h, tried := &hold{}, make(chan struct{})
	begun := sync.OnceFunc(func() { close(tried) })
	holding, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() {
		for {
			_ = connect(holding, func() { h.recorded.Store(true); begun() }) // the turn works without it
			begun()
			if !notify.Sleep(holding, holdPause) {
				return
			}
		}
	})
	h.stop = func() { cancel(); running.Wait() }
	select {
	case <-tried:
	case <-ctx.Done():
	}
	return h
}
