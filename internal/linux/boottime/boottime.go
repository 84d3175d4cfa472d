// Package boottime returns the time since this machine booted. The clock keeps running while the machine is
// suspended, and neither steps of the wall clock nor the rate corrections of an NTP client affect
// it. A deadline in boot time therefore has the same length on each node, up to the accuracy of the
// hardware clocks.
package boottime

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Now returns the time since boot: CLOCK_MONOTONIC_RAW plus the time for which the machine was
// suspended. CLOCK_BOOTTIME is not suitable, because it runs up to a tenth too fast or too slow
// while an NTP client corrects the wall clock. Over time the two clocks drift apart. Code that
// needs a different clock in tests takes a func() time.Duration and uses Now by default.
func Now() time.Duration { return system.now() }

// The kernel's clocks take system calls, and each renewal reads them several times for each group. So a reading is
// carried forward by the monotonic clock for a moment, which is shorter than the kernel needs to suspend and resume.
// The error is at most quick plus the slew of that moment: 30 µs.
const (
	moment = int64(200 * time.Microsecond)
	quick  = int64(10 * time.Microsecond) // a reading that took longer is used only once
)

var system = clocks{read: read, monotonic: monotonic}

// clocks has the last reading of the kernel's clocks. All times are nanoseconds.
type clocks struct {
	read      func(clock int32) int64
	monotonic func() int64

	slept  atomic.Int64 // how long the machine has been suspended since it booted
	latest atomic.Int64 // result of now

	mu                 sync.Mutex // nobody waits for it
	until, raw, slewed int64      // until the monotonic clock shows until, the results of both are that far ahead of it
}

func (c *clocks) now() time.Duration {
	raw, _ := c.both()
	return time.Duration(raise(&c.latest, raw))
}

// both returns the times for Now and for Slewed.
func (c *clocks) both() (raw, slewed int64) {
	locked := c.mu.TryLock()
	if locked {
		defer c.mu.Unlock()
		if at := c.monotonic(); at < c.until {
			return at + c.raw, at + c.slewed
		}
	}
	// CLOCK_BOOTTIME runs during a suspend, CLOCK_MONOTONIC does not. A delay between the two reads
	// makes the difference too small, never too large, so the largest difference is the right one.
	began := c.monotonic()
	slewed = c.read(unix.CLOCK_BOOTTIME)
	raw = raise(&c.slept, slewed-c.monotonic()) + c.read(unix.CLOCK_MONOTONIC_RAW)
	if at := c.monotonic(); locked && at-began <= quick {
		c.until, c.raw, c.slewed = began+moment, raw-at, slewed-at
	}
	return raw, slewed
}

// raise makes v at least n, and returns it.
func raise(v *atomic.Int64, n int64) int64 {
	for {
		if most := v.Load(); n <= most || v.CompareAndSwap(most, n) {
			return max(most, n)
		}
	}
}

// monotonic returns CLOCK_MONOTONIC without a system call: the runtime reads it through the vDSO.
//
//go:linkname monotonic runtime.nanotime
func monotonic() int64

// Slewed returns CLOCK_BOOTTIME, the clock of BPF programs, and is never ahead of it. Its values cannot be compared with those of Now.
func Slewed() time.Duration {
	_, slewed := system.both()
	return time.Duration(slewed)
}

// read makes a raw system call, because reading a clock never blocks. For other system calls, Go's
// runtime prepares for a long wait, which takes longer than reading the clock.
func read(clock int32) int64 {
	var t unix.Timespec
	if _, _, err := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, uintptr(clock), uintptr(unsafe.Pointer(&t)), 0); err != 0 {
		panic(fmt.Sprintf("boottime: clock %d: %v", clock, err)) // every kernel since 2.6.39 has these clocks
	}
	return t.Nano()
}

// Tick returns the length of the kernel's tick, which is 1 s / CONFIG_HZ: 1 to 10 ms.
func Tick() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGetres(unix.CLOCK_MONOTONIC_COARSE, &t); err != nil {
		panic(fmt.Sprintf("boottime: the tick: %v", err)) // every kernel since 2.6.32 has this clock
	}
	return time.Duration(t.Nano())
}

// SinceTick returns the time since the kernel's last tick, plus less than one Tick: the coarse clock
// advances in whole ticks that are not in phase with the real ones. It is longer still if the kernel
// missed ticks, as in a virtual machine whose host does not run all its processors.
func SinceTick() time.Duration {
	last := read(unix.CLOCK_MONOTONIC_COARSE)
	return time.Duration(read(unix.CLOCK_MONOTONIC) - last)
}
