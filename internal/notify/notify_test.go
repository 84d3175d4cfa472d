package notify

import (
	"sync"
	"sync/atomic"
	"testing"
)

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestChange(t *testing.T) {
	var c Change
	c.Tell() // no goroutine is waiting
	first, second := c.Next(), c.Next()
	if closed(first) || closed(second) {
		t.Fatal("woken by an earlier change")
	}
	c.Tell()
	if !closed(first) || !closed(second) {
		t.Error("a waiting goroutine is not woken")
	}
	if closed(c.Next()) {
		t.Error("a new waiter is woken by an old change")
	}
}

// TestChangeIsNotMissed checks that waiters reach the last value, however changes and reads
// interleave.
func TestChangeIsNotMissed(t *testing.T) {
	const last = 10000
	var c Change
	var value atomic.Int64
	var waiters sync.WaitGroup
	for range 4 {
		waiters.Go(func() {
			for {
				changed := c.Next()
				if value.Load() == last {
					return
				}
				<-changed
			}
		})
	}
	for range last {
		value.Add(1)
		c.Tell()
	}
	waiters.Wait()
}
