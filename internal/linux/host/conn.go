// Package host answers what this host has: interfaces, addresses, routes, neighbours and sysctls, and when they change.
//
// It shares code, never sockets. Each user has its own, with its own timeout and filter, so that nobody waits behind
// another reader. A socket belongs to the network namespace of the thread that opened it. The functions of the package
// open one for each call.
package host

import (
	"errors"
	"fmt"
	"time"

	"github.com/mdlayher/netlink"
	vlink "github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A Reader looks things up, and is safe for concurrent use. The zero value opens a socket for each request.
type Reader struct{ handle *vlink.Handle }

// OpenReader returns a Reader with a lasting socket.
func OpenReader() (Reader, error) {
	handle, err := vlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return Reader{}, fmt.Errorf("open a netlink socket: %w", err)
	}
	return Reader{handle}, nil
}

func (r Reader) library() *vlink.Handle {
	if r.handle == nil {
		return &vlink.Handle{}
	}
	return r.handle
}

// Close closes the socket.
func (r Reader) Close() { r.library().Close() }

// A Conn is a Reader with a second socket, for changes and for what the Reader's library cannot read. It is for one
// goroutine at a time. The zero value connects on first use.
type Conn struct {
	Reader
	Strict bool // the kernel explains its refusals, and filters lists by the header of the request

	conn *netlink.Conn // nil: not open
}

// Dial opens both sockets. The Reader waits at most timeout for a reply.
func Dial(timeout time.Duration) (*Conn, error) {
	r, err := OpenReader()
	if err != nil {
		return nil, err
	}
	c := &Conn{Reader: r}
	if err := errors.Join(r.handle.SetSocketTimeout(timeout), c.Open()); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Open opens the second socket, unless it is open.
func (c *Conn) Open() (err error) {
	if c.conn != nil {
		return nil
	}
	if c.conn, err = netlink.Dial(unix.NETLINK_ROUTE, nil); err != nil {
		return fmt.Errorf("open a netlink socket: %w", err)
	}
	if c.Strict { // an old kernel does without
		_ = c.conn.SetOption(netlink.ExtendedAcknowledge, true)
		_ = c.conn.SetOption(netlink.GetStrictCheck, true)
	}
	return nil
}

// Close closes both sockets.
func (c *Conn) Close() { c.Reader.Close(); c.hangUp() }

func (c *Conn) hangUp() {
	if c.conn != nil {
		_ = c.conn.Close()
		c.conn = nil
	}
}

// Do calls exchange with the second socket, whose deadline is timeout from now. After any error but the kernel's
// refusal, the next call gets a new socket, so that a late reply is not mistaken for the reply to the next request.
func (c *Conn) Do(timeout time.Duration, exchange func(*netlink.Conn) error) error {
	if err := c.Open(); err != nil {
		return err
	}
	err := c.conn.SetDeadline(time.Now().Add(timeout))
	if err == nil {
		err = exchange(c.conn)
	}
	if err != nil && !isRefusal(err) {
		c.hangUp()
	}
	return err
}

// isRefusal relies on the library, which wraps the error of a system call, but not that in a reply.
func isRefusal(err error) (refused bool) {
	if op, ok := errors.AsType[*netlink.OpError](err); ok {
		_, refused = op.Err.(unix.Errno)
	}
	return refused
}

func (c *Conn) execute(timeout time.Duration, request netlink.Message) (replies []netlink.Message, err error) {
	err = c.Do(timeout, func(conn *netlink.Conn) (err error) {
		replies, err = conn.Execute(request)
		return err
	})
	return replies, err
}

// ErrInterrupted means that a list may be incomplete, because the host changed meanwhile.
var ErrInterrupted = vlink.ErrDumpInterrupted

// Complete returns a list that no change has interrupted. It calls list up to five times.
func Complete[T any](what string, list func() ([]T, error)) ([]T, error) {
	for try := 1; ; try++ {
		all, err := list()
		if err == nil {
			return all, nil
		}
		if try == 5 || !errors.Is(err, ErrInterrupted) {
			return nil, fmt.Errorf("list the %s: %w", what, err)
		}
	}
}
