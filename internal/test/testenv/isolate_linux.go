package testenv

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// Isolate moves the calling goroutine, and the programs that it starts, into a new network namespace until it ends.
func Isolate(t testing.TB) {
	t.Helper()
	runtime.LockOSThread() // never unlocked, so that the thread ends with the goroutine
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatalf("create a network namespace: %v", err)
	}
}
