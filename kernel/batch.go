package kernel

import (
	"syscall"

	"github.com/mdlayher/netlink"
)

// Limits of one batch. For each request that it refuses, the kernel queues a message of
// almost 1 KiB until it is read, and drops messages when the receive buffer is full. The
// smallest receive buffer in use has room for 200.
const (
	maxUnread = 200      // requests
	maxBytes  = 64 << 10 // of requests
)

// batch is a list of edits that are sent in one system call and executed in order.
//
// Only the last request asks for an acknowledgement. The kernel always answers a request
// that it refuses, in order and with the request's sequence number, and finishes all
// requests before the system call returns. Requests without a reply before the last
// acknowledgement have therefore succeeded. This holds for services and destinations, but
// not for stopping a sync daemon, see StopDaemon.
type batch struct {
	buffer  []byte
	starts  []int   // of each request in buffer
	changes []int   // the index of each request's change
	errs    []error // the result of each request; nil = done
}

func (b *batch) len() int { return len(b.starts) }

func (b *batch) reset() {
	b.buffer, b.starts, b.changes, b.errs = b.buffer[:0], b.starts[:0], b.changes[:0], b.errs[:0]
}

// full reports whether the batch has no room for another request of up to 1 KiB.
func (b *batch) full() bool { return len(b.starts) == maxUnread || len(b.buffer) > maxBytes-1<<10 }

// add appends r, the request for the change at index. r must have passed Check.
func (b *batch) add(index int, r Request) {
	b.starts = append(b.starts, len(b.buffer))
	b.changes = append(b.changes, index)
	b.errs = append(b.errs, nil)
	b.buffer = appendRequest(b.buffer, r)
}

// stamp sets the family and the sequence numbers of the requests, starting with first.
func (b *batch) stamp(family uint16, first uint32) {
	for i, start := range b.starts {
		m := b.buffer[start:]
		stamp(m, family, first+uint32(i))
		flags := netlink.Request
		if i == len(b.starts)-1 {
			flags |= netlink.Acknowledge
		}
		putFlags(m, flags)
	}
}

// answer records m as the reply to the request at index. The requests from known up to
// index have then succeeded. answer returns the new number of requests with a known result.
func (b *batch) answer(known int, m message, index uint32) (int, error) {
	if m.kind != netlink.Error || index >= uint32(b.len()) || int(index) < known {
		return known, errStray
	}
	errno, err := m.verdict()
	if err != nil {
		return known, err
	}
	if errno != 0 {
		b.errs[index] = refused(errno)
	}
	return int(index) + 1, nil
}

// fail sets the result of the request at from, and of all after it, to err.
func (b *batch) fail(from int, err error) {
	for i := from; i < len(b.errs); i++ {
		b.errs[i] = err
	}
}

// missing returns a batch of the requests that failed with ENOENT. Its changes are their
// indexes in b.
func (b *batch) missing() *batch {
	again := &batch{}
	for i, err := range b.errs {
		if err != refused(syscall.ENOENT) {
			continue
		}
		end := len(b.buffer)
		if i+1 < len(b.starts) {
			end = b.starts[i+1]
		}
		again.starts = append(again.starts, len(again.buffer))
		again.changes = append(again.changes, i)
		again.errs = append(again.errs, nil)
		again.buffer = append(again.buffer, b.buffer[b.starts[i]:end]...)
	}
	return again
}
