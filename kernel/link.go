package kernel

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/mdlayher/netlink"
)

// refused is the errno with which the kernel refused a request. Errors of system calls on the
// socket have other types.
type refused syscall.Errno

func (r refused) Error() string { return syscall.Errno(r).Error() }

var (
	errStray       = errors.New("unexpected sequence number in the answer")
	errInterrupted = errors.New("the kernel's table changed during the read")
)

// link is a connection to the kernel's IPVS. It has one socket, for one exchange at a time.
// After an exchange without a complete reply it opens a new socket, because the old one may
// still receive the rest.
type link struct {
	open    func(wait time.Duration) (socket, uint16, error) // returns a socket and the id of the netlink family
	timeout time.Duration
	turn    chan struct{} // a semaphore for the fields below

	closed   bool
	sock     socket // nil until the next request
	family   uint16
	sequence uint32 // of the last request
	out, in  []byte // buffers for a request and for a datagram
}

func newLink(open func(time.Duration) (socket, uint16, error), timeout time.Duration) *link {
	return &link{open: open, timeout: timeout, turn: make(chan struct{}, 1)}
}

// take reserves the link for the caller, until leave, and opens a socket if there is none.
func (l *link) take(ctx context.Context) error {
	select {
	case l.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	err := ctx.Err()
	if err == nil {
		err = l.connect()
	}
	if err != nil {
		l.leave()
	}
	return err
}

func (l *link) leave() { <-l.turn }

// connect opens a socket if there is none.
func (l *link) connect() error {
	if l.closed {
		return os.ErrClosed
	}
	if l.sock != nil {
		return nil
	}
	sock, family, err := l.open(l.timeout)
	if errors.Is(err, syscall.ENOENT) {
		return Request{Op: OpDial}.Refused(syscall.ENOENT)
	}
	if err != nil {
		return err
	}
	l.sock, l.family = sock, family
	if l.in == nil {
		l.in = make([]byte, datagram)
	}
	return nil
}

// moved opens a new socket and reports whether the netlink family has a new id. The id
// changes when the module is unloaded and loaded again. The kernel refuses requests with the
// old id with ENOENT, the errno for a missing object.
func (l *link) moved() (bool, error) {
	before := l.family
	l.drop()
	err := l.connect()
	return err == nil && l.family != before, err
}

// drop closes the socket. The next request opens a new one.
func (l *link) drop() {
	if l.sock != nil {
		_ = l.sock.Close() // the socket is not used again
		l.sock = nil
	}
}

// ask sends r and calls each with the payload of each message of the reply. each must not
// keep the payload. ask waits at most wait for each datagram, or until ctx ends. If it returns
// an error, the reply may be incomplete.
func (l *link) ask(ctx context.Context, r Request, wait time.Duration, each func(payload []byte) error) error {
	if err := l.take(ctx); err != nil {
		return err
	}
	defer l.leave()
	err := l.attempt(ctx, r, wait, each)
	if err != refused(syscall.ENOENT) {
		return err
	}
	if moved, lookup := l.moved(); lookup != nil {
		return lookup
	} else if moved {
		return l.attempt(ctx, r, wait, each)
	}
	return err
}

// attempt sends r once. After any error except a refusal it closes the socket, which may
// still receive the rest of the reply.
func (l *link) attempt(ctx context.Context, r Request, wait time.Duration, each func(payload []byte) error) (err error) {
	defer func() {
		var answer refused
		if err != nil && !errors.As(err, &answer) {
			l.drop()
		}
	}()
	l.sequence++
	l.out = appendRequest(l.out[:0], r)
	stamp(l.out, l.family, l.sequence)
	if err := l.sock.Send(l.out); err != nil {
		return err
	}
	interrupted := false
	for {
		b, err := l.receive(ctx, wait)
		if err != nil {
			return err
		}
		for len(b) > 0 {
			var m message
			if m, b, err = cut(b); err != nil {
				return err
			}
			if m.sequence != l.sequence {
				return errStray
			}
			interrupted = interrupted || m.flags&netlink.DumpInterrupted != 0
			last, err := m.deliver(each)
			switch {
			case err != nil:
				return err
			case last && interrupted:
				return errInterrupted
			case last:
				return nil
			}
		}
		if err := ctx.Err(); err != nil { // receive does not check ctx while data is available
			return unanswered(err)
		}
	}
}

// deliver calls each with the payload of m, and reports whether m is the last message of the
// reply.
func (m message) deliver(each func(payload []byte) error) (last bool, err error) {
	switch m.kind {
	case netlink.Error, netlink.Done:
		errno, err := m.verdict()
		if err == nil && errno != 0 {
			err = refused(errno)
		}
		return true, err
	}
	payload, err := m.payload()
	if err == nil {
		err = each(payload)
	}
	return m.flags&netlink.Multi == 0, err
}

// submit sends b and sets its errs. The kernel may have executed the requests whose error
// matches ErrUnanswered. It has not executed those with any other error.
func (l *link) submit(ctx context.Context, b *batch) {
	if err := l.take(ctx); err != nil {
		b.fail(0, err)
		return
	}
	defer l.leave()
	l.attemptBatch(ctx, b)
	again := b.missing()
	if again.len() == 0 {
		return
	}
	moved, err := l.moved()
	switch {
	case err != nil:
		again.fail(0, err)
	case moved:
		l.attemptBatch(ctx, again)
	default:
		return
	}
	for i, at := range again.changes {
		b.errs[at] = again.errs[i]
	}
}

// attemptBatch sends b once. It closes the socket unless all requests are answered.
func (l *link) attemptBatch(ctx context.Context, b *batch) {
	first := l.sequence + 1
	l.sequence += uint32(b.len())
	b.stamp(l.family, first)
	if err := l.sock.Send(b.buffer); err != nil {
		l.drop()
		b.fail(0, err)
		return
	}
	for known := 0; known < b.len(); {
		datagram, err := l.receive(ctx, l.timeout)
		for err == nil && len(datagram) > 0 {
			var m message
			if m, datagram, err = cut(datagram); err == nil {
				known, err = b.answer(known, m, m.sequence-first)
			}
		}
		if err != nil {
			l.drop()
			b.fail(known, unanswered(err))
			return
		}
	}
}

// receive returns the next datagram, which is valid until the next call. It blocks until wait
// has elapsed or ctx ends. Data that is already available is returned regardless: the kernel
// usually replies before Send returns, and such a reply must not be lost to a deadline.
func (l *link) receive(ctx context.Context, wait time.Duration) ([]byte, error) {
	n, err := l.sock.Receive(ctx, l.in, wait)
	switch {
	case err == nil:
		return l.in[:n], nil
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return nil, err
	case ctx.Err() != nil:
		return nil, unanswered(ctx.Err())
	}
	return nil, fmt.Errorf("%w: %w after %s", ErrUnanswered, os.ErrDeadlineExceeded, wait)
}

// unanswered makes err match ErrUnanswered.
func unanswered(err error) error {
	if errors.Is(err, ErrUnanswered) || errors.Is(err, syscall.ENOBUFS) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrUnanswered, err)
}

// close waits for the exchange in progress, and closes the socket.
func (l *link) close() {
	l.turn <- struct{}{}
	defer l.leave()
	l.closed = true
	l.drop()
}
