package kernel

import (
	"encoding/binary"
	"errors"
	"syscall"

	"github.com/mdlayher/netlink"
)

// Netlink messages (linux/netlink.h, struct nlmsghdr, and linux/genetlink.h, struct
// genlmsghdr): a four-byte length including the header, a two-byte type, two bytes of flags, a
// four-byte sequence number, a four-byte port id, which the kernel fills in; then a one-byte command,
// a one-byte version, two reserved bytes; then attributes.

const (
	messageHeader = 16
	genericHeader = 4

	offsetType     = 4
	offsetFlags    = 6
	offsetSequence = 8
)

var errMessage = errors.New("a message's length does not fit its datagram")

// appendRequest appends r as a message. stamp sets its type and sequence number later. r must
// have passed Check.
func appendRequest(b []byte, r Request) []byte {
	start := len(b)
	cmd, flags := commandOf(r)
	b = append(b, make([]byte, messageHeader)...)
	b = append(b, cmd, familyVersion, 0, 0)
	b = appendAttributes(b, r)
	m := b[start:]
	binary.NativeEndian.PutUint32(m, uint32(len(m)))
	putFlags(m, flags)
	return b
}

func putFlags(m []byte, flags netlink.HeaderFlags) {
	binary.NativeEndian.PutUint16(m[offsetFlags:], uint16(flags))
}

// stamp sets the type and the sequence number of the request at the start of m.
func stamp(m []byte, family uint16, sequence uint32) {
	binary.NativeEndian.PutUint16(m[offsetType:], family)
	binary.NativeEndian.PutUint32(m[offsetSequence:], sequence)
}

// message is a message from the kernel. data is a slice of the datagram.
type message struct {
	kind     netlink.HeaderType
	flags    netlink.HeaderFlags
	sequence uint32
	data     []byte
}

// cut returns the first message of a datagram, and the rest of the datagram.
func cut(b []byte) (m message, rest []byte, err error) {
	if len(b) < messageHeader {
		return message{}, nil, errMessage
	}
	length := int(binary.NativeEndian.Uint32(b))
	if length < messageHeader || length > len(b) {
		return message{}, nil, errMessage
	}
	m = message{
		kind:     netlink.HeaderType(binary.NativeEndian.Uint16(b[offsetType:])),
		flags:    netlink.HeaderFlags(binary.NativeEndian.Uint16(b[offsetFlags:])),
		sequence: binary.NativeEndian.Uint32(b[offsetSequence:]),
		data:     b[messageHeader:length],
	}
	return m, b[min(align(length), len(b)):], nil
}

// verdict returns the errno in a message of kind Error or Done; 0 means success.
func (m message) verdict() (syscall.Errno, error) {
	if len(m.data) < 4 {
		return 0, errMessage
	}
	code := int32(binary.NativeEndian.Uint32(m.data))
	if code > 0 {
		return 0, errors.New("the reply contains an invalid error number")
	}
	return syscall.Errno(-code), nil
}

// payload returns the attributes of a generic netlink message.
func (m message) payload() ([]byte, error) {
	if len(m.data) < genericHeader {
		return nil, errMessage
	}
	return m.data[genericHeader:], nil
}
