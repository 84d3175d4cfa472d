package conns

import "golang.org/x/sys/unix"

// IPVS keeps a connection for two minutes after its end, so a busy director has millions of them. A comparison takes only
// so many. The sync daemons still send them all, and repeat those that carry packets.
const (
	// maxClosed is for connections that both ends have closed. At most a repeated last segment needs their entries.
	maxClosed = 50_000
	// maxHalfClosed is for those that one end has closed. With droute and tunnel the kernel never sees the other end do so,
	// and only its packets tell a running download from a finished one.
	maxHalfClosed = 250_000
	// maxLively replaces maxHalfClosed for connections with a packet in the last livelyFor seconds. It is also the
	// limit of those with masq, which count apart.
	maxLively = 1_000_000
	livelyFor = 2

	// One of trickle connections passes in spite of the limits, because a standby gives up a stream that is silent.
	trickle = 128
	// maxTrickled is what passes so of 67 million connections. A standby keeps that many, so that it thins no list twice.
	maxTrickled = 1 << 19
)

// A phase says how near a connection is to its end.
type phase int

const (
	lasting phase = iota // includes templates and UDP, which end only by their timeouts
	halfClosed
	halfClosedMasq // the kernel sees both ends, so the connection is alive
	closed
)

// phaseOf takes the fields of a Connection. The states are those of tcpStates and sctpStates.
func phaseOf(protocol uint8, state uint16, flags Flag) phase {
	const (
		finWait, timeWait, reset, closeWait, lastAck = 4, 5, 6, 7, 8
		shutdownSent, rejected                       = 9, 12
	)
	tcp, sctp := protocol == unix.IPPROTO_TCP, protocol == unix.IPPROTO_SCTP
	switch {
	case flags&Template != 0:
	case tcp && (state == timeWait || state == reset), sctp && state >= rejected:
		return closed
	case tcp && (state == finWait || state == closeWait || state == lastAck), sctp && state >= shutdownSent:
		if flags&methods == Masq {
			return halfClosedMasq
		}
		return halfClosed
	}
	return lasting
}

func (c *Connection) phase() phase { return phaseOf(c.Protocol, c.State, c.Flags) }
func (c *Connection) lively() bool { return c.Left+livelyFor >= c.Timeout }

// A quota applies the limits to one list of connections.
type quota struct {
	admitted [closed + 1]int
	excess   int
	spare    int // so much of the excess passes whole
}

// admits reports whether the next connection belongs into the list.
func (q *quota) admits(p phase, lively bool) bool {
	n := q.admitted[p]
	if p == closed && n >= maxClosed || p == halfClosed && n >= maxHalfClosed && !lively || p != lasting && n >= maxLively {
		if q.excess++; q.excess > q.spare && q.excess%trickle != 0 {
			return false
		}
	}
	q.admitted[p]++
	return true
}
