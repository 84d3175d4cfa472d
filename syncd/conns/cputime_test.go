package conns

import (
	"runtime"
	"sync/atomic"
	"testing"
)

func TestReaderLetsOthersRun(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var ran atomic.Bool
	go ran.Store(true)
	each := yielding(func(*Connection) error { return nil })
	for range 8 * yieldEvery { // the scheduler may choose the reader again
		_ = each(nil)
	}
	if !ran.Load() {
		t.Error("no other goroutine has run")
	}
}
