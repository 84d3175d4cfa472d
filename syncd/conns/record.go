package conns

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// A record is a connection encoded in version 1 of the kernel's sync protocol
// (net/netfilter/ipvs/ip_vs_sync.c). All numbers are big endian:
//
//	 0  type: 0 for IPv4, 1 for IPv6
//	 1  protocol
//	 2  version 0 in the upper four bits, and the size of the record without padding
//	 4  flags
//	 8  state
//	10  ports of the client, the virtual service and the server
//	16  firewall mark
//	20  timeout in seconds
//	24  addresses of the client, the virtual service and the server
//
// Options follow: a type, a length and that many bytes. The next record begins at a multiple of four
// bytes.
//
// The timeout is the remaining time, so that an idle entry expires on all directors at
// once. The kernel keeps the timeout of a template as its period. A template therefore carries its full
// timeout. Its remaining time goes into an option that kernels skip.
type record []byte

const (
	fixed4 = 36 // bytes before the options, for IPv4
	fixed6 = 72

	maxEngine = 16
	maxData   = 255

	optionSequences = 1
	optionData      = 2
	optionEngine    = 3
	optionLeft      = 0x40 | 0x3f // 0x40: a receiver that does not know the option skips it
	sequencesLength = 24
	leftLength      = 4

	// maxRecord is the size of the largest record, with its padding.
	maxRecord = (fixed6 + 2 + sequencesLength + 2 + maxData + 2 + maxEngine + 2 + leftLength + 3) &^ 3

	// These flags carry the fields of a Connection with the same names. Kernels and older releases ignore them.
	unbound Flag = 1 << 31
	local   Flag = 1 << 30
	exact   Flag = 1 << 29
	guessed Flag = 1 << 28
)

// errRecord is matched by errors about malformed records.
var errRecord = errors.New("malformed connection record")

// appendRecord appends c to b, with padding. It returns b if the sync protocol cannot transmit c.
func appendRecord(b []byte, c *Connection) []byte {
	client, virtual, server := c.Client.Addr(), c.Virtual.Addr(), c.Server.Addr()
	if client.Is4() != server.Is4() || client.Is4() != virtual.Is4() || c.Flags&OnePacket != 0 || len(c.Engine) > maxEngine || len(c.Data) > maxData {
		return b
	}
	begin := len(b)
	kind, flags, timeout := byte(0), c.Flags&transmitted, max(c.Left, 1) // 0 is the protocol's default
	if client.Is6() {
		kind = 1
	}
	flags |= unbound.when(c.Unbound) | local.when(c.Local) | exact.when(c.Exact) | guessed.when(c.Guessed)
	if c.Flags&Template != 0 && c.Timeout != 0 {
		timeout = c.Timeout
	}

	b = slices.Grow(b, fixed6)
	head := (*[fixed6]byte)(b[begin : begin+fixed6]) // one check of the bounds for all fields
	head[0] = kind
	head[1] = c.Protocol
	binary.BigEndian.PutUint32(head[4:], uint32(flags))
	binary.BigEndian.PutUint16(head[8:], c.State)
	binary.BigEndian.PutUint16(head[10:], c.Client.Port())
	binary.BigEndian.PutUint16(head[12:], c.Virtual.Port())
	binary.BigEndian.PutUint16(head[14:], c.Server.Port())
	binary.BigEndian.PutUint32(head[16:], c.Mark)
	binary.BigEndian.PutUint32(head[20:], timeout)

	if client.Is4() {
		*(*[4]byte)(head[24:]) = client.As4()
		*(*[4]byte)(head[28:]) = virtual.As4()
		*(*[4]byte)(head[32:]) = server.As4()
		b = b[:begin+fixed4]
	} else {
		*(*[16]byte)(head[24:]) = client.As16()
		*(*[16]byte)(head[40:]) = virtual.As16()
		*(*[16]byte)(head[56:]) = server.As16()
		b = b[:begin+fixed6]
	}

	if c.Flags&(InSeq|OutSeq) != 0 {
		b = append(b, optionSequences, sequencesLength)
		for _, n := range []uint32{c.In.Init, c.In.Delta, c.In.PreviousDelta, c.Out.Init, c.Out.Delta, c.Out.PreviousDelta} {
			b = binary.BigEndian.AppendUint32(b, n)
		}
	}
	if c.Engine != "" && len(c.Data) > 0 {
		b = append(append(b, optionData, byte(len(c.Data))), c.Data...)
		b = append(append(b, optionEngine, byte(len(c.Engine))), c.Engine...)
	}
	if c.Flags&Template != 0 {
		b = append(b, optionLeft, leftLength)
		b = binary.BigEndian.AppendUint32(b, c.Left)
	}
	binary.BigEndian.PutUint16(b[begin+2:], uint16(len(b)-begin))
	return pad(b)
}

func (f Flag) when(set bool) Flag {
	if set {
		return f
	}
	return 0
}

// pad appends zeros to b, so that the next record begins at a multiple of four bytes.
func pad(b []byte) []byte {
	for len(b)%4 != 0 {
		b = append(b, 0)
	}
	return b
}

// nextRecord returns the first record in b, and the rest of b. The record is complete, and its options
// have the lengths that the kernel requires. The error matches errRecord.
func nextRecord(b []byte) (r record, rest []byte, err error) {
	if len(b) < 4 {
		return nil, nil, fmt.Errorf("%w: %d bytes", errRecord, len(b))
	}
	size := int(binary.BigEndian.Uint16(b[2:]))
	padded := (size + 3) &^ 3
	if b[0] > 1 || size < record(b).fixed() || padded > len(b) || padded > maxRecord {
		return nil, nil, fmt.Errorf("%w: type %d, %d bytes of %d", errRecord, b[0], size, len(b))
	}
	r = record(b[:size:size])
	for o := r[r.fixed():]; len(o) > 0; {
		if len(o) < 2 || o[1] == 0 || len(o) < 2+int(o[1]) || o[0] == optionSequences && o[1] != sequencesLength ||
			o[0] == optionLeft && o[1] != leftLength || o[0] == optionEngine && o[1] > maxEngine {
			return nil, nil, fmt.Errorf("%w: option %x", errRecord, o[:min(2, len(o))])
		}
		o = o[2+int(o[1]):]
	}
	return r, b[padded:], nil
}

// fixed returns the number of bytes before the options.
func (r record) fixed() int {
	if r[0] == 0 {
		return fixed4
	}
	return fixed6
}

func (r record) flags() Flag     { return Flag(binary.BigEndian.Uint32(r[4:])) }
func (r record) template() bool  { return r.flags()&Template != 0 }
func (r record) mark() uint32    { return binary.BigEndian.Uint32(r[16:]) }
func (r record) timeout() uint32 { return binary.BigEndian.Uint32(r[20:]) }

// closing reports whether r is a TCP connection that is not established. [Write] leaves out handshakes.
func (r record) closing() bool {
	return r[1] == unix.IPPROTO_TCP && r.flags()&(Inactive|Template) == Inactive
}

func (r record) phase() phase { return phaseOf(r[1], binary.BigEndian.Uint16(r[8:]), r.flags()) }

// bound reports whether the entry of r is known to have a destination.
func (r record) bound() bool { return r.flags()&local != 0 || r.flags()&(exact|unbound) == exact }

// sameServer reports whether r and other, which have the same key, have the same server.
func (r record) sameServer(other record) bool {
	end := r.fixed()
	address := 24 + (end-24)*2/3
	return bytes.Equal(r[14:16], other[14:16]) && bytes.Equal(r[address:end], other[address:end])
}

// connection returns the fields of r that say whose entry it is.
func (r record) connection() Connection {
	size := (r.fixed() - 24) / 3
	at := func(i int) netip.AddrPort {
		a, _ := netip.AddrFromSlice(r[24+size*i:][:size])
		return netip.AddrPortFrom(a, binary.BigEndian.Uint16(r[10+2*i:]))
	}
	return Connection{Protocol: r[1], Flags: r.flags() & transmitted, Mark: r.mark(), Local: r.flags()&local != 0, Client: at(0), Virtual: at(1), Server: at(2)}
}

// withTimeout returns a copy of r with another timeout, in the memory of buffer.
func (r record) withTimeout(buffer record, seconds uint32) record {
	buffer = append(buffer[:0], r...)
	binary.BigEndian.PutUint32(buffer[20:], seconds)
	return buffer
}

// replacement returns the records that make a kernel replace its connection with a new copy of r. The kernel replaces one
// only for an active record with another server, so the first record names a wrong port. All must be in one message,
// which the daemon reads whole or not at all.
func (r record) replacement() []record {
	variant := func(flags Flag, port byte) record {
		v := bytes.Clone(r)
		binary.BigEndian.PutUint32(v[4:], uint32(flags))
		v[15] = port
		return v
	}
	// A copy gets the method of its destination. If that has just gone, a tunnel would be fatal; see services.fatal.
	active := r.flags() &^ Inactive
	if active&methods == Tunnel {
		active = active&^methods | Route
	}
	// A master daemon may send the wrong entry as it expires. Other kernels ignore it once it is inactive.
	right, wrong := r[15], r[15]^1
	return []record{variant(active&^methods, wrong), variant(active&^methods|Inactive, wrong), variant(active, right), r}
}

// option returns the value of an option, or nil.
func (r record) option(kind byte) []byte {
	for o := r[r.fixed():]; len(o) > 0; o = o[2+int(o[1]):] {
		if o[0] == kind {
			return o[2:][:o[1]]
		}
	}
	return nil
}

// left returns the seconds until the entry expires without another packet.
func (r record) left() uint32 {
	if o := r.option(optionLeft); o != nil {
		return binary.BigEndian.Uint32(o)
	}
	return r.timeout()
}

// appendKey appends the fields that identify an entry in a kernel's table.
func (r record) appendKey(b []byte) []byte {
	template := byte(0)
	if r.template() {
		template = 1
	}
	b = append(b, r[0], r[1], template)
	b = append(b, r[10:14]...)
	b = append(b, r[24:24+(r.fixed()-24)*2/3]...)
	return append(b, r.option(optionData)...) // a client has a template for each SIP call
}
