package staleconns

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"net"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/rawip"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// A probe is a segment of a handshake, sent to one end of an established connection. That end answers with an ACK (RFC 5961,
// section 4). If the other end is gone, the kernel answers this with a reset, whose sequence number no director knew before.
type probe struct {
	tuple
	flags byte
}

// The flags of TCP that a stateful firewall passes in each direction, whatever the sequence number.
const (
	asClient = 0x02 // SYN
	asServer = 0x12 // SYN and ACK
)

// burst is the number of probes in a millisecond.
const burst = 64

func (p probe) packet() []byte {
	const hops, headerWords = 64, 5
	segment := []byte{12: headerWords << 4, 13: p.flags, 19: 0}
	binary.BigEndian.PutUint16(segment, p.from.Port())
	binary.BigEndian.PutUint16(segment[2:], p.to.Port())
	return rawip.Packet(p.from.Addr(), p.to.Addr(), p.protocol, hops, segment)
}

// send goes on after a probe that it cannot send.
func send(ctx context.Context, probes iter.Seq[probe]) (failed error) {
	sent := 0
	for p := range probes {
		if sent++; sent%burst == 0 {
			notify.Sleep(ctx, time.Millisecond)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		// A socket for each probe never waits for a neighbour that is gone. With its source, policy routing applies.
		conn, err := net.DialIP("ip:255", &net.IPAddr{IP: p.from.Addr().AsSlice()}, &net.IPAddr{IP: p.to.Addr().AsSlice()}) // IPPROTO_RAW
		if err == nil {
			_, err = conn.Write(p.packet())
			_ = conn.Close() // nothing is buffered
		}
		if err != nil {
			failed = fmt.Errorf("send a probe to %s: %w", p.to, err)
		}
	}
	return failed
}
