package health

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Servers log an error if a connection is reset while they use it. So a probe first reports its
// outcome, and then lets the server finish, within these limits. Some servers log a probe anyway: haproxy
// a tls check, unless it has option dontlognull, and slapd an anonymous bind without an unbind.
const (
	maxHangUpTime  = 2 * time.Second
	maxHangUpBytes = 4 << 20
	maxHangUps     = 2048 // at once
)

// hangUp ends the attempt's TCP connection, if it has one.
func (p *Prober) hangUp(ctx context.Context, a *attempt, check *ipvs.Check) {
	c := a.conn
	if c == nil {
		return
	}
	defer c.release()
	if c.expired { // the probe has timed out
		return
	}
	select {
	case p.hangUps <- struct{}{}:
		defer func() { <-p.hangUps }()
	default:
		return
	}
	// A server that serves one client at a time must be free for the next probe.
	patience := min(time.Duration(check.Timeout), time.Duration(check.Interval)/2, maxHangUpTime)
	end := time.Now().Add(patience)
	_ = c.SetDeadline(end)
	defer context.AfterFunc(ctx, func() { _ = c.Conn.Close() })()
	c.left = maxHangUpBytes
	if a.goodbye != nil {
		a.goodbye()
	}
	silence := patience / 10 // the server may be waiting for us
	if a.tls != nil && a.tls.CloseWrite() == nil {
		silence = patience // it knows that we are done
	}
	_, _ = io.Copy(io.Discard, untilSilent{c, silence, end})
}

// untilSilent reads until the server pauses for too long, or until the end.
type untilSilent struct {
	conn    *conn
	silence time.Duration
	end     time.Time
}

func (r untilSilent) Read(b []byte) (int, error) {
	_ = r.conn.SetReadDeadline(time.Now().Add(min(r.silence, time.Until(r.end))))
	return r.conn.Read(b)
}

// release closes a TCP connection so that neither side keeps a TIME_WAIT. A server that has closed
// gets a reset. Any other gets a FIN, so that it reads a regular end; the kernel then resets the
// connection when the FIN is acknowledged.
func (c *conn) release() {
	tcp := c.Conn.(*net.TCPConn)
	if c.failed != nil && !errors.Is(c.failed, os.ErrDeadlineExceeded) {
		_ = tcp.SetLinger(0)
	} else if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			// The kernel would go on sending to a host that has not acknowledged our request.
			unacknowledged, _ := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
			if _, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK); err == nil || unacknowledged > 0 {
				_ = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &reset)
			}
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_LINGER2, -1)
		})
	}
	_ = c.Close()
}

// hangUpLimit returns how many connections may outlive their probes.
func hangUpLimit() int {
	var files unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &files) // Run reports the error
	return int(min(files.Cur/20, maxHangUps))
}
