package rawip

import (
	"encoding/binary"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Receive makes a packet socket get the frames of one protocol that pass filter, from all
// interfaces. Open the socket with protocol 0, so that it has received nothing else.
func Receive(fd int, protocol uint16, filter []bpf.Instruction) error {
	raw, err := bpf.Assemble(filter)
	if err != nil {
		return err
	}
	program := make([]unix.SockFilter, len(raw))
	for i, r := range raw {
		program[i] = unix.SockFilter{Code: r.Op, Jt: r.Jt, Jf: r.Jf, K: r.K}
	}
	if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}); err != nil {
		return err
	}
	return unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: BigEndian(protocol)})
}

// Send sends a packet to a hardware address on the interface with that index. The socket's type is
// SOCK_DGRAM, so the kernel adds the link layer's header.
func Send(fd, index int, to []byte, protocol uint16, packet []byte) error {
	return unix.Sendto(fd, packet, 0, Hop(index, to, protocol))
}

// Hop returns the socket address of a hardware address on the interface with that index.
func Hop(index int, to []byte, protocol uint16) *unix.SockaddrLinklayer {
	hop := &unix.SockaddrLinklayer{Protocol: BigEndian(protocol), Ifindex: index, Halen: uint8(len(to))}
	copy(hop.Addr[:], to)
	return hop
}

// BigEndian returns the number that is stored as v is in network byte order.
func BigEndian(v uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, v))
}
