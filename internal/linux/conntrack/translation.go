package conntrack

import (
	"encoding/binary"
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// SourcePorts is the number of ports that one source address has for each port of each server: 1024 to 65535.
const SourcePorts = 64512

// UDPSourcePorts is that number for UDP. The other eighth of the ports is kept for the first flows of a new owner.
const UDPSourcePorts = SourcePorts * 7 / 8

// Bits of an entry's status (include/uapi/linux/netfilter/nf_conntrack_common.h).
const (
	seenReply      = 1 << 1
	assured        = 1 << 2
	confirmed      = 1 << 3
	sourceNAT      = 1 << 4
	destinationNAT = 1 << 5
)

// Flags of each direction of TCP (include/uapi/linux/netfilter/nf_conntrack_tcp.h).
const (
	windowScale   = 1 << 0
	sackPermitted = 1 << 1
	// Only with closeInit does a SYN from the same port replace a closed copy. IPVS drops a SYN that meets an old entry, so
	// the client would wait a second.
	closeInit = 1 << 2
	liberal   = 1 << 3
	seenACK   = 1 << 5
)

// Scales says by how much the window scales of the client and the server are below the largest, in four bits each.
// Unknown ones are thus the largest. With too small a window, conntrack would miss an ACK, and shorten the timeout.
type Scales uint8

const maxShift = 14

func (s Scales) shifts() (client, server uint8) {
	return maxShift - min(uint8(s>>4), maxShift), maxShift - min(uint8(s&15), maxShift)
}

// A Translation is the entry of a connection that IPVS forwards to a server, and that has got another source.
type Translation struct {
	Protocol        uint8          // TCP or UDP
	Client, Service netip.AddrPort // as the client sees the connection
	Server, Source  netip.AddrPort // as the server sees it
	State           uint8          // of TCP, in conntrack's numbering; 0 = not known
	Assured         bool           // a full table does not evict it
	Scales          Scales         // of TCP
	Unscaled        bool           // it is established without window scales, like a copy that release 0.4.0 has made; no Record says so
	Used            bool           // this kernel has sequence numbers of it; no Record says so
	Foreign         bool           // it is no translation, but another entry; only [Table.EachEntry] lists those
	Timeout         uint32         // seconds until it expires without another packet
}

// Established reports whether t is a TCP connection between its handshake and its first FIN.
func (t Translation) Established() bool { return t.State == nl.TCP_CONNTRACK_ESTABLISHED }

// HalfClosed reports whether t is a TCP connection between its first FIN and its end.
func (t Translation) HalfClosed() bool {
	return t.State >= nl.TCP_CONNTRACK_FIN_WAIT && t.State <= nl.TCP_CONNTRACK_LAST_ACK
}

// CopyState returns the State of a copy. A handshake goes on without that kernel, and each of its packets is valid in an
// established connection.
func (t Translation) CopyState() uint8 {
	if t.Protocol == unix.IPPROTO_TCP && !t.HalfClosed() && !t.Closed() {
		return nl.TCP_CONNTRACK_ESTABLISHED
	}
	return t.State
}

// Closed reports whether t is a TCP connection that has ended, and only keeps its port.
func (t Translation) Closed() bool {
	return t.State == nl.TCP_CONNTRACK_TIME_WAIT || t.State == nl.TCP_CONNTRACK_CLOSE
}

// Identity returns t without what changes during its life.
func (t Translation) Identity() Translation {
	t.State, t.Assured, t.Scales, t.Unscaled, t.Used, t.Timeout = 0, false, 0, false, false, 0
	return t
}

// translation reads a message of the kernel into e. It returns false for any other entry, and for one in a zone.
func (e *entry) translation(message []byte) (t Translation, ok bool) {
	t, ok = e.connection(message)
	return t, ok && !t.Foreign
}

// connection is translation for any entry of TCP or UDP.
func (e *entry) connection(message []byte) (t Translation, ok bool) {
	if !e.read(message) || e.zoned {
		return t, false
	}
	at := func(ip []byte, port uint16) netip.AddrPort {
		a, _ := netip.AddrFromSlice(ip)
		return netip.AddrPortFrom(a, port)
	}
	request, reply := e.flow.Forward, e.flow.Reverse
	t = Translation{
		Protocol: request.Protocol, State: e.tcp.State, Assured: e.status&assured != 0, Timeout: e.flow.TimeOut,
		Client: at(request.SrcIP, request.SrcPort), Service: at(request.DstIP, request.DstPort),
		Server: at(reply.SrcIP, reply.SrcPort), Source: at(reply.DstIP, reply.DstPort),
	}
	t.Used = (e.flags[0]|e.flags[1])&seenACK != 0
	if e.flags[0]&e.flags[1]&windowScale != 0 {
		t.Scales = Scales((maxShift-e.shifts[0])<<4 | (maxShift-e.shifts[1])&15)
	} else {
		t.Unscaled = t.Established()
	}
	// Only IPVS changes the destination without destination NAT.
	t.Foreign = e.status&(sourceNAT|destinationNAT) != sourceNAT || t.Server == t.Service
	return t, t.Protocol == unix.IPPROTO_TCP || t.Protocol == unix.IPPROTO_UDP
}

// A Record tells another host of a Translation. Its numbers are big endian:
//
//	 0  flags
//	 1  protocol
//	 2  state
//	 3  scales
//	 4  timeout
//	 8  ports of the client, the service, the server and the source
//	16  their addresses
type Record struct {
	Translation
	Gone  bool // the entry has been deleted
	Owner bool // the sender had the lease of the service's address
}

// The flags of a Record. A reader ignores others.
const (
	flagIPv6 = 1 << iota
	flagAssured
	flagGone
	flagOwner
)

const recordHeader = 16

var errRecord = errors.New("malformed record of a translation")

func when(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}

// Append appends r to b.
func (r Record) Append(b []byte) []byte {
	flags := when(r.Client.Addr().Is6(), flagIPv6) | when(r.Assured, flagAssured) | when(r.Gone, flagGone) | when(r.Owner, flagOwner)
	b = binary.BigEndian.AppendUint32(append(b, flags, r.Protocol, r.State, byte(r.Scales)), r.Timeout)
	ends := [...]netip.AddrPort{r.Client, r.Service, r.Server, r.Source}
	for _, end := range ends {
		b = binary.BigEndian.AppendUint16(b, end.Port())
	}
	for _, end := range ends {
		b, _ = end.Addr().AppendBinary(b) // never fails
	}
	return b
}

// NextRecord returns the first Record in b, and the rest of b.
func NextRecord(b []byte) (r Record, rest []byte, err error) {
	size := 4
	if len(b) > 0 && b[0]&flagIPv6 != 0 {
		size = 16
	}
	if len(b) < recordHeader+4*size || b[1] != unix.IPPROTO_TCP && (b[1] != unix.IPPROTO_UDP || b[2] != 0) {
		return r, nil, errRecord
	}
	r.Protocol, r.State, r.Scales, r.Timeout = b[1], b[2], Scales(b[3]), binary.BigEndian.Uint32(b[4:])
	r.Assured, r.Gone, r.Owner = b[0]&flagAssured != 0, b[0]&flagGone != 0, b[0]&flagOwner != 0
	for i, end := range [...]*netip.AddrPort{&r.Client, &r.Service, &r.Server, &r.Source} {
		a, _ := netip.AddrFromSlice(b[recordHeader+i*size:][:size])
		*end = netip.AddrPortFrom(a, binary.BigEndian.Uint16(b[8+2*i:]))
	}
	return r, b[recordHeader+4*size:], nil
}
