package rawip

import "golang.org/x/sys/unix"

// The nodes send each other no IP packet above MinMTU, whatever their interfaces allow. A switch or a tunnel may drop
// larger ones without telling the sender, and may begin to do so at any time.
const (
	// MinMTU is the size in bytes that every IPv6 link passes.
	MinMTU = 1280
	// MaxDatagram and MaxSegment are what fits into it after the headers of UDP and of TCP, in either family.
	MaxDatagram = MinMTU - IPv6Size - 8
	MaxSegment  = MinMTU - IPv6Size - 20
)

// LimitSegments limits the segments of a TCP socket that has yet to connect or listen. The handshake tells the other
// end, so the limit holds in both directions.
func LimitSegments(fd uintptr, size int) {
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, size) // fails only for a size that TCP cannot have
}
