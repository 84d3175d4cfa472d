package host

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// This file speaks sock_diag(7) itself, because the library reads no cgroups, destroys only TCP sockets of IPv4, and
// ignores the cookie that tells a socket from a newer one with the same ports.

// A Socket is a TCP or UDP socket of this host.
type Socket struct {
	Protocol      uint8
	Local, Remote netip.AddrPort
	// DualStack marks an unconnected IPv6 socket that also takes IPv4.
	DualStack bool
	Inode     uint32
	Cgroup    uint64 // 0 before Linux 5.8
	// Queued is the number of connections that a TCP listener's program has yet to accept.
	Queued uint32

	family uint8
	states uint32
	id     [48]byte
}

// Reaches reports whether an unconnected socket gets the packets to a local address.
func (s Socket) Reaches(a netip.Addr) bool {
	bound := s.Local.Addr()
	return bound == a || bound.IsUnspecified() && (bound.Is4() == a.Is4() || s.DualStack)
}

// ListensAt reports whether a socket from Listening takes the TCP connections to a local address.
func (s Socket) ListensAt(at netip.AddrPort) bool {
	return s.Protocol == unix.IPPROTO_TCP && s.Local.Port() == at.Port() && s.Reaches(at.Addr())
}

// Request returns a message with a struct inet_diag_req_v2 for s.
func (s Socket) Request(kind netlink.HeaderType, flags netlink.HeaderFlags) netlink.Message {
	data := binary.NativeEndian.AppendUint32([]byte{s.family, s.Protocol, 0, 0}, s.states)
	return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | flags}, Data: append(data, s.id[:]...)}
}

// diagSize is the size of a struct inet_diag_msg.
const diagSize = 72

// with returns s with the contents of a struct inet_diag_msg.
func (s Socket) with(data []byte) Socket {
	const v6Only, cgroupID = 11, 21
	copy(s.id[:], data[4:])
	size := 16
	if s.family == unix.AF_INET {
		size = 4
	}
	s.Local = netip.AddrPortFrom(Addr(s.id[4:4+size]), binary.BigEndian.Uint16(s.id[0:]))
	s.Remote = netip.AddrPortFrom(Addr(s.id[20:20+size]), binary.BigEndian.Uint16(s.id[2:]))
	s.Queued = binary.NativeEndian.Uint32(data[diagSize-16:])
	s.Inode = binary.NativeEndian.Uint32(data[diagSize-4:])
	if s.Remote.Port() != 0 { // there may be a million connections, and nobody needs their attributes
		return s
	}
	for attributes, err := netlink.NewAttributeDecoder(data[diagSize:]); err == nil && attributes.Next(); {
		switch attributes.Type() {
		case v6Only:
			s.DualStack = attributes.Uint8() == 0
		case cgroupID:
			s.Cgroup = attributes.Uint64()
		}
	}
	return s
}

// EachSocket visits the sockets whose state has its bit in states. It needs no privileges, but the kernel module
// tcp_diag or udp_diag.
func EachSocket(family, protocol uint8, states uint32, visit func(Socket)) error {
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	s := Socket{Protocol: protocol, family: family, states: states}
	if _, err := conn.Send(s.Request(unix.SOCK_DIAG_BY_FAMILY, netlink.Dump)); err != nil {
		return err
	}
	for m, err := range conn.ReceiveIter() {
		if err != nil {
			return err
		}
		if m.Header.Type == unix.SOCK_DIAG_BY_FAMILY && len(m.Data) >= diagSize {
			visit(s.with(m.Data))
		}
	}
	return nil
}

// Listening returns the sockets that wait for clients. It leaves out UDP sockets on ephemeral ports, from which
// programs send their logs and DNS queries, and all UDP sockets if the kernel cannot list them.
func Listening() (list []Socket, err error) {
	var first, last uint16
	ephemeral, _ := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	_, _ = fmt.Sscan(string(ephemeral), &first, &last)
	add := func(s Socket) {
		if port := s.Local.Port(); s.Protocol == unix.IPPROTO_TCP || port < first || port > last {
			list = append(list, s)
		}
	}
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		if err := EachSocket(family, unix.IPPROTO_TCP, 1<<unix.BPF_TCP_LISTEN, add); err != nil {
			return nil, err
		}
		_ = EachSocket(family, unix.IPPROTO_UDP, 1<<unix.BPF_TCP_CLOSE, add)
	}
	return list, nil
}

// Ports looks up single listeners, which is much cheaper than a list. It is for one goroutine. The zero value connects on
// first use.
type Ports struct{ conn *netlink.Conn }

// Taken reports whether any socket is known to listen at the address of s, which is from Listening.
func (p *Ports) Taken(s Socket) bool {
	if p.conn == nil {
		conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
		if err != nil {
			return false
		}
		p.conn = conn
	}
	if id := s.id; s.Protocol == unix.IPPROTO_UDP { // udp_diag wants the two ends swapped
		copy(s.id[:], slices.Concat(id[2:4], id[0:2], id[20:36], id[4:20]))
	}
	const anyCookie = ^uint64(0)
	binary.NativeEndian.PutUint64(s.id[40:], anyCookie)
	replies, err := p.conn.Execute(s.Request(unix.SOCK_DIAG_BY_FAMILY, 0))
	if err != nil && !isRefusal(err) {
		p.Close()
	}
	return len(replies) == 1 && len(replies[0].Data) >= diagSize && s.with(replies[0].Data).Local == s.Local
}

// Close closes the socket.
func (p *Ports) Close() {
	if p.conn != nil {
		_ = p.conn.Close()
		p.conn = nil
	}
}
