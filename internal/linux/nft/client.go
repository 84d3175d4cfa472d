// Package nft writes and verifies the nftables tables of this program.
package nft

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

const (
	// netlinkTimeout bounds the wait for a reply from the kernel.
	netlinkTimeout = 2 * time.Second
	// bufferSize is a limit, not an allocation. It suffices for several hundred thousand addresses.
	bufferSize = 32 << 20
)

// A Client talks to nftables in the network namespace of the calling thread.
//
// The sockets stay open, because closing one after a transaction takes tens of milliseconds: the
// kernel waits until no CPU can see the objects that the transaction removed. After a failure the client
// opens new sockets, so that a late reply is not mistaken for the reply to the next request.
type Client struct {
	conn      *nftables.Conn    // nil: not open
	socket    *netlink.Conn     // the socket of conn
	genSocket *generationSocket // nil: not open
	gen       uint32            // generation of the ruleset after the last transaction; 0 = unknown
}

// Read calls do with the connection if the table exists, and reports whether it does.
func (f *Client) Read(t *nftables.Table, do func(*nftables.Conn) error) (exists bool, err error) {
	defer f.CloseAfter(&err)
	conn, err := f.open()
	if IsUnsupported(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if found, err := FindTable(conn, t); found == nil {
		return false, err
	}
	return true, do(conn)
}

// Exists reports whether the kernel has the table.
func (f *Client) Exists(t *nftables.Table) (bool, error) {
	return f.Read(t, func(*nftables.Conn) error { return nil })
}

// Remove removes those of the tables that exist. If none does, it makes no transaction.
func (f *Client) Remove(tables ...*nftables.Table) error {
	var there []*nftables.Table
	for _, t := range tables {
		if exists, err := f.Exists(t); err != nil {
			return err
		} else if exists {
			there = append(there, t)
		}
	}
	if len(there) == 0 {
		return nil
	}
	return f.Commit(func(c *nftables.Conn) error {
		for _, t := range there {
			RemoveTable(c, t)
		}
		return nil
	})
}

// open returns the connection for transactions, with a new deadline.
func (f *Client) open() (*nftables.Conn, error) {
	if f.conn == nil {
		conn, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(c *netlink.Conn) error {
			f.socket = c
			return enlarge(c)
		}))
		if err != nil {
			return nil, err
		}
		f.conn = conn
	}
	return f.conn, f.socket.SetDeadline(time.Now().Add(netlinkTimeout))
}

// enlarge makes room for a whole transaction and its replies, because the library sends it as one datagram
// and reads afterwards.
func enlarge(c *netlink.Conn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Control(func(fd uintptr) {
		for force, plain := range map[int]int{unix.SO_SNDBUFFORCE: unix.SO_SNDBUF, unix.SO_RCVBUFFORCE: unix.SO_RCVBUF} {
			if unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, force, bufferSize) != nil { // as in a user namespace
				_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, plain, bufferSize)
			}
		}
	})
}

// Close closes the sockets. The next call opens new ones.
func (f *Client) Close() {
	if f.conn != nil {
		_ = f.conn.CloseLasting()
		f.conn, f.socket = nil, nil
	}
	if f.genSocket != nil {
		_ = unix.Close(f.genSocket.fd)
		f.genSocket = nil
	}
}

// Commit runs a transaction that fill adds requests to. After a timeout or ENOBUFS, the kernel may have
// carried it out all the same.
func (f *Client) Commit(fill func(*nftables.Conn) error) error {
	conn, err := f.open()
	if err == nil {
		err = fill(conn)
	}
	if err == nil {
		err = conn.Flush()
	}
	if err != nil {
		f.CloseAfter(&err)
		f.gen = 0
		return err // ENOENT matches os.ErrNotExist
	}
	if f.gen != 0 {
		f.gen++
		if f.gen == 0 { // the kernel skips 0
			f.gen = 1
		}
	}
	return nil
}

// CloseAfter closes the sockets after an error, to discard queued requests and late replies. If the
// kernel has replied that the table is missing, there are none, and the owner has no time to lose.
func (f *Client) CloseAfter(err *error) {
	if *err != nil && (!errors.Is(*err, os.ErrNotExist) || errors.Is(*err, os.ErrDeadlineExceeded)) {
		f.Close()
	}
}

// Verify compares the tables with what want returns. It reads them only if another program has changed
// the ruleset since the last call.
func (f *Client) Verify(want func() Layout) (err error) {
	defer f.CloseAfter(&err)
	gen, err := f.Generation()
	if err != nil {
		return fmt.Errorf("read the ruleset's generation: %w", err)
	}
	if gen == f.gen {
		return nil
	}
	conn, err := f.open()
	if err != nil {
		return err
	}
	if err := want().verify(conn, f.socket); err != nil {
		return err
	}
	f.gen = gen
	return nil
}

// Forget makes the next call of Verify read the tables.
func (f *Client) Forget() { f.gen = 0 }

// IsUnsupported reports whether err means that the kernel lacks nftables.
func IsUnsupported(err error) bool {
	return errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EINVAL)
}
