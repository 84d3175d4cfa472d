package conns

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// timed calls f and returns the CPU time that f used on its thread. Unlike elapsed time, CPU time
// measures the cost of f even on a busy host.
func timed(f func() error) (time.Duration, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	began := threadTime()
	err := f()
	return threadTime() - began, err
}

// threadTime returns the CPU time that the calling thread has used.
func threadTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // every kernel has this clock
	return time.Duration(t.Nano())
}
