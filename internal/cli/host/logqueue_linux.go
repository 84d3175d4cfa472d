package host

import (
	"bytes"
	"io"
	"sync/atomic"
	"time"
)

const (
	maxQueuedLines = 4096
	lastLines      = time.Second // how long a stopping agent waits for its log
)

// A logQueue takes the lines of a log without waiting for their reader. The journal stops reading while its disk
// stalls, and the lease must be renewed then too.
type logQueue struct {
	lines   chan []byte
	dropped atomic.Int64 // since the last report
}

func newLogQueue() *logQueue { return &logQueue{lines: make(chan []byte, maxQueuedLines)} }

// Write implements io.Writer. It drops the line if the queue is full.
func (q *logQueue) Write(line []byte) (int, error) {
	select {
	case q.lines <- bytes.Clone(line):
	default:
		q.dropped.Add(1)
	}
	return len(line), nil
}

// start passes the lines to w, and calls report when it has caught up after dropping some. stop waits until w has
// all lines, for at most lastLines.
func (q *logQueue) start(w io.Writer, report func(dropped int64)) (stop func()) {
	stopping, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case line := <-q.lines:
				_, _ = w.Write(line) // there is nowhere to report it
				if len(q.lines) == 0 && q.dropped.Load() > 0 {
					report(q.dropped.Swap(0))
				}
			case <-stopping:
				if len(q.lines) == 0 {
					return
				}
			}
		}
	}()
	return func() {
		close(stopping)
		select {
		case <-done:
		case <-time.After(lastLines):
		}
	}
}
