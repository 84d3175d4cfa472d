package discovery

import (
	"net"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
)

// maxPacket leaves room for the checksum, which memberlist does not count.
const maxPacket = rawip.MaxDatagram - 32

// A transport is memberlist's own, with TCP segments that fit rawip.MinMTU.
type transport struct{ *memberlist.NetTransport }

// DialTimeout implements memberlist.Transport.
func (transport) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	dialer := net.Dialer{Timeout: timeout, Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { rawip.LimitSegments(fd, rawip.MaxSegment) })
	}}
	return dialer.Dial("tcp", address)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t transport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(to.Addr, timeout)
}
