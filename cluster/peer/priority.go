package peer

import (
	"cmp"
	"net"
	"syscall"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

// classOf returns the class of a stream's packets. Raft and requests decide who serves, so they must get through a
// link that the served traffic fills. The other streams carry bulk data.
func classOf(stream string) rawip.Class {
	if stream == StreamRaft || stream == StreamRequest {
		return rawip.Control
	}
	return rawip.Ordinary
}

// opensAs returns the Control function of a dialer or listener, so that the TCP handshake has the class too, and states
// the size of the segments.
func (p *Port) opensAs(class rawip.Class) func(_, _ string, c syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			class.Set(fd)
			rawip.LimitSegments(fd, cmp.Or(p.Segment, rawip.MaxSegment))
		})
	}
}

// setClass changes the class of an open connection.
func setClass(conn net.Conn, class rawip.Class) {
	if socket, ok := conn.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(class.Set) // fails only after Close
		}
	}
}
