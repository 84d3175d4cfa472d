package quiet

import (
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// An Alarm is a timer of the kernel, for which one goroutine waits in the network poller. Any goroutine may call
// Reset and Stop. It is cheaper than a [Timer], because no second goroutine takes part.
type Alarm interface {
	// Wait returns true when the alarm is due, once for each Reset at most. After Stop it returns false.
	Wait() bool
	// Reset makes the alarm due after d, instead of at its former time. After Stop it does nothing.
	Reset(d time.Duration)
	// Stop ends the alarm for good.
	Stop()
}

type timerFile struct {
	file *os.File
	raw  syscall.RawConn
	fd   uintptr
	poll func(uintptr) bool // expired

	mu      sync.Mutex
	due     time.Time // zero: not set
	stopped bool
}

// NewAlarm returns an Alarm that is due at once. The caller must call Stop.
func NewAlarm() (Alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create a timer: %w", err)
	}
	a := &timerFile{file: os.NewFile(uintptr(fd), "timer"), fd: uintptr(fd)}
	a.poll = a.expired
	// A file without deadlines is one that the poller has refused.
	if err = a.file.SetDeadline(time.Time{}); err == nil {
		a.raw, err = a.file.SyscallConn()
	}
	if err != nil {
		a.Stop()
		return nil, fmt.Errorf("create a timer: %w", err)
	}
	a.Reset(0)
	return a, nil
}

func (a *timerFile) Wait() bool { return a.raw.Read(a.poll) == nil }

// expired asks the clock, which needs no system call. The poller reports each expiry, although nobody reads the file.
func (a *timerFile) expired(uintptr) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.due.IsZero() || time.Until(a.due) > 0 {
		return false
	}
	a.due = time.Time{}
	return true
}

func (a *timerFile) Reset(d time.Duration) {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(d, 1)))} // 0 would disarm it
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.stopped {
		a.due = time.Now().Add(d)                                                                              // first, so that the kernel's timer ends no earlier
		_, _, _ = unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, a.fd, 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0) // the arguments are valid
	}
}

func (a *timerFile) Stop() {
	a.mu.Lock()
	a.stopped = true
	a.mu.Unlock()
	_ = a.file.Close()
}

// A Timer is an [Alarm] for a select statement. It may fire once for its former time just after Reset.
type Timer struct {
	C <-chan struct{}

	alarm Alarm
	ended chan struct{}
}

// NewTimer returns a Timer that fires at once. Its goroutine runs until Stop.
func NewTimer() (*Timer, error) { return TimerOf(NewAlarm) }

// TimerOf is NewTimer with another source of alarms.
func TimerOf(newAlarm func() (Alarm, error)) (*Timer, error) {
	alarm, err := newAlarm()
	if err != nil {
		return nil, err
	}
	fired := make(chan struct{}, 1)
	t := &Timer{C: fired, alarm: alarm, ended: make(chan struct{})}
	go func() {
		defer close(t.ended)
		for alarm.Wait() {
			select {
			case fired <- struct{}{}:
			default:
			}
		}
	}()
	return t, nil
}

// Reset makes the timer fire after d, instead of at its former time. After Stop it does nothing.
func (t *Timer) Reset(d time.Duration) {
	select {
	case <-t.C:
	default:
	}
	t.alarm.Reset(d)
}

// Stop ends the timer for good.
func (t *Timer) Stop() {
	t.alarm.Stop()
	<-t.ended
}
