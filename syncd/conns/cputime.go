package conns

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// CPUTime calls f and returns the CPU time that f has used in the calling goroutine, the kernel's part included.
func CPUTime(f func() error) (time.Duration, error) { return timed(f) }

// timed calls f and returns the CPU time that f used on its thread. Unlike elapsed time, CPU time
// measures the cost of f even on a busy host.
func timed(f func() error) (time.Duration, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	began := threadTime()
	err := f()
	return threadTime() - began, err
}

// yieldEvery connections take about a millisecond to read.
const yieldEvery = 1024

// yielding returns a function that calls each, and lets other goroutines run in between. After a failover all standbys
// ask for the table at once, and Go would let each reader delay a renewal of the lease by 10 ms.
func yielding(each func(*Connection) error) func(*Connection) error {
	calls := 0
	return func(c *Connection) error {
		if calls++; calls%yieldEvery == 0 {
			runtime.Gosched()
		}
		return each(c)
	}
}

// threadTime returns the CPU time that the calling thread has used.
func threadTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // every kernel has this clock
	return time.Duration(t.Nano())
}
