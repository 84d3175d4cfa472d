package peer

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
)

// A tlsConn closes without TLS's close notification: sending it could block on a peer that
// does not read. Each message states its length, so a truncated one is noticed anyway.
type tlsConn struct{ *tls.Conn }

// Close implements net.Conn.
func (c tlsConn) Close() error { return c.NetConn().Close() }

// isOpen reports whether an idle connection can carry another message: the peer has neither
// closed it nor sent anything. A request that is sent on a closed connection has an unknown
// outcome, so each peer restart would make the next write's outcome unknown.
func isOpen(conn net.Conn) bool {
	raw, err := socketOf(conn)
	if err != nil {
		return false
	}
	empty := false
	err = raw.Read(func(fd uintptr) bool {
		empty = quiet.Empty(int(fd))
		return true
	})
	return err == nil && empty
}

// abandon closes a connection, and discards what the peer has not received. The kernel would go on sending that for
// minutes, so a write that has timed out could arrive after the writes that were meant to follow it.
func abandon(conn net.Conn) {
	if raw, err := socketOf(conn); err == nil {
		_ = raw.Control(func(fd uintptr) {
			if unsent, err := unix.IoctlGetInt(int(fd), unix.TIOCOUTQ); err == nil && unsent > 0 {
				_ = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
			}
		})
	}
	conn.Close()
}

// socketOf returns the socket below all wrappers of conn.
func socketOf(conn net.Conn) (syscall.RawConn, error) {
	for outer, ok := conn.(interface{ NetConn() net.Conn }); ok; outer, ok = conn.(interface{ NetConn() net.Conn }) {
		conn = outer.NetConn()
	}
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return socket.SyscallConn()
}

// MinRate is the lowest rate, in bytes per second, at which links and disks are expected to
// accept data.
const MinRate = 1 << 20

// maxExtension bounds the time that large messages add to a deadline.
const maxExtension = time.Minute

// An extendedConn extends the connection's deadlines by the time that large messages take at
// MinRate.
//
// hashicorp/raft 1.8.0 sets the same deadline for every message (genericRPC in
// net_transport.go), and it is about as short as an election. A batch of entries that takes
// longer would be retransmitted indefinitely, and the follower would never get any later entry. See
// ../raft.md: deadlines.
type extendedConn struct {
	net.Conn

	mu    sync.Mutex
	until time.Time     // when the data written so far will have arrived at MinRate
	read  time.Duration // the deadline's distance from until; 0: no deadline
	write time.Duration
}

// NetConn returns the wrapped connection.
func (c *extendedConn) NetConn() net.Conn { return c.Conn }

// Write implements net.Conn. It extends both deadlines by the time that p may take.
func (c *extendedConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	now := time.Now()
	if c.until.Before(now) {
		c.until = now
	}
	c.until = c.until.Add(time.Duration(len(p)) * time.Second / MinRate)
	if latest := now.Add(maxExtension); c.until.After(latest) {
		c.until = latest
	}
	if c.read != 0 {
		_ = c.Conn.SetReadDeadline(c.until.Add(c.read)) // on a closed connection Write fails below
	}
	if c.write != 0 {
		_ = c.Conn.SetWriteDeadline(c.until.Add(c.write))
	}
	c.mu.Unlock()
	return c.Conn.Write(p)
}

// SetDeadline implements net.Conn. Raft sets both deadlines only before it sends a message
// and waits for the answer. Earlier data has then arrived and no longer counts.
func (c *extendedConn) SetDeadline(t time.Time) error {
	c.mu.Lock()
	c.until = time.Time{}
	c.mu.Unlock()
	if err := c.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (c *extendedConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read, t = c.extend(t)
	return c.Conn.SetReadDeadline(t)
}

// SetWriteDeadline implements net.Conn.
func (c *extendedConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.write, t = c.extend(t)
	return c.Conn.SetWriteDeadline(t)
}

// extend returns the time from now to the deadline t, and t extended for the data that may
// still be in flight.
func (c *extendedConn) extend(t time.Time) (fromNow time.Duration, extended time.Time) {
	if t.IsZero() {
		return 0, t
	}
	fromNow = time.Until(t)
	if c.until.After(time.Now()) {
		t = c.until.Add(fromNow)
	}
	return fromNow, t
}

// A checkedConn checks before each message but the first that the connection is still open.
// If it is not, Write fails with ErrStale and sends nothing. Only one goroutine may write.
//
// hashicorp/raft 1.8.0 reuses connections without such a check (getConn in
// net_transport.go). If the peer has restarted in the meantime, the message is lost. A lost
// vote request can cost the election. See ../raft.md: connection-pool.
type checkedConn struct {
	net.Conn      // must be one that isOpen can check
	used     bool // it has carried a message
	begins   bool // the next Write begins a message
}

// SetDeadline implements net.Conn. Raft calls it before each message, and at no other time.
func (c *checkedConn) SetDeadline(t time.Time) error {
	c.begins = true
	return c.Conn.SetDeadline(t)
}

// Write implements net.Conn.
func (c *checkedConn) Write(p []byte) (int, error) {
	if c.begins && c.used && !isOpen(c.Conn) {
		return 0, ErrStale
	}
	c.begins, c.used = false, true
	return c.Conn.Write(p)
}

// A notifyingConn closes a channel when it is closed.
type notifyingConn struct {
	net.Conn
	once   sync.Once
	closed chan struct{}
}

// Close implements net.Conn.
func (c *notifyingConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
