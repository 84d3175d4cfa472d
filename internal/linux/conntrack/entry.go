package conntrack

import (
	"encoding/binary"
	"iter"

	vlink "github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// An entry is one message of a dump. Its addresses point into that message.
type entry struct {
	flow vlink.ConntrackFlow
	tcp  vlink.ProtoInfoTCP

	id, status    uint32
	flags, shifts [2]uint8 // of TCP, for the client and the server
	zoned         bool     // it is not in the default zone
}

// read replaces e, and reports whether the message names an entry. A request to delete any other would empty the table.
func (e *entry) read(message []byte) bool {
	if len(message) < nl.SizeofNfgenmsg {
		return false
	}
	*e = entry{flow: vlink.ConntrackFlow{FamilyType: message[0]}}
	for kind, value := range attributes(message[nl.SizeofNfgenmsg:]) {
		switch kind {
		case nl.CTA_TUPLE_ORIG:
			readTuple(&e.flow.Forward, value)
		case nl.CTA_TUPLE_REPLY:
			readTuple(&e.flow.Reverse, value)
		case nl.CTA_STATUS:
			e.status = number(value)
		case nl.CTA_TIMEOUT:
			e.flow.TimeOut = number(value)
		case nl.CTA_ZONE:
			e.zoned = true
		case nl.CTA_PROTOINFO:
			e.readTCP(find(value, nl.CTA_PROTOINFO_TCP))
		case nl.CTA_ID:
			e.id = number(value)
		}
	}
	return e.flow.Forward.SrcIP != nil
}

func (e *entry) readTCP(list []byte) {
	for kind, value := range attributes(list) {
		if len(value) == 0 {
			continue
		}
		switch kind {
		case nl.CTA_PROTOINFO_TCP_STATE:
			e.tcp.State, e.flow.ProtoInfo = value[0], &e.tcp
		case nl.CTA_PROTOINFO_TCP_WSCALE_ORIGINAL, nl.CTA_PROTOINFO_TCP_WSCALE_REPLY:
			e.shifts[kind-nl.CTA_PROTOINFO_TCP_WSCALE_ORIGINAL] = value[0]
		case nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, nl.CTA_PROTOINFO_TCP_FLAGS_REPLY:
			e.flags[kind-nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL] = value[0]
		}
	}
}

// readTuple fills t, which must be empty. It passes over each attribute once, because a busy director reads three events
// for each connection.
func readTuple(t *vlink.IPTuple, tuple []byte) {
	for kind, value := range attributes(tuple) {
		switch kind {
		case nl.CTA_TUPLE_IP:
			readAddresses(t, value)
		case nl.CTA_TUPLE_PROTO:
			readPorts(t, value)
		}
	}
}

func readAddresses(t *vlink.IPTuple, list []byte) {
	for kind, value := range attributes(list) {
		switch kind {
		case nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC:
			t.SrcIP = value
		case nl.CTA_IP_V4_DST, nl.CTA_IP_V6_DST:
			t.DstIP = value
		}
	}
}

func readPorts(t *vlink.IPTuple, list []byte) {
	var from, to []byte
	for kind, value := range attributes(list) {
		switch {
		case kind == nl.CTA_PROTO_NUM && len(value) == 1:
			t.Protocol = value[0]
		case kind == nl.CTA_PROTO_SRC_PORT:
			from = value
		case kind == nl.CTA_PROTO_DST_PORT:
			to = value
		}
	}
	if (t.Protocol == unix.IPPROTO_TCP || t.Protocol == unix.IPPROTO_UDP) && len(from) == 2 && len(to) == 2 {
		t.SrcPort, t.DstPort = binary.BigEndian.Uint16(from), binary.BigEndian.Uint16(to)
	}
}

// number returns the value of an attribute with 32 bits, or 0.
func number(value []byte) uint32 {
	if len(value) != 4 {
		return 0
	}
	return binary.BigEndian.Uint32(value)
}

// find returns the value of an attribute, or nil.
func find(list []byte, wanted uint16) []byte {
	for kind, value := range attributes(list) {
		if kind == wanted {
			return value
		}
	}
	return nil
}

// attributes yields the types and values of netlink attributes. Unlike the libraries' decoders, it allocates nothing.
func attributes(list []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for rest := list; len(rest) >= unix.NLA_HDRLEN; {
			size, kind := int(binary.NativeEndian.Uint16(rest)), binary.NativeEndian.Uint16(rest[2:])
			if size < unix.NLA_HDRLEN || size > len(rest) || !yield(kind&nl.NLA_TYPE_MASK, rest[unix.NLA_HDRLEN:size]) {
				return
			}
			rest = rest[min(aligned(size), len(rest)):]
		}
	}
}

func aligned(size int) int { return (size + unix.NLA_ALIGNTO - 1) &^ (unix.NLA_ALIGNTO - 1) }
