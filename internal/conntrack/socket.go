package conntrack

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"syscall"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Requests (include/uapi/linux/netfilter/nfnetlink_conntrack.h).
const (
	msgNew    = unix.NFNL_SUBSYS_CTNETLINK << 8
	msgGet    = unix.NFNL_SUBSYS_CTNETLINK<<8 | 1
	msgDelete = unix.NFNL_SUBSYS_CTNETLINK<<8 | 2
	msgCount  = unix.NFNL_SUBSYS_CTNETLINK<<8 | 5
)

// A socket reads ctnetlink's messages itself. The library would wait for ever after the answer about one entry, which
// the kernel marks as part of a list, and it cannot tell when no more events wait.
type socket struct {
	*netlink.Conn
	raw    syscall.RawConn
	buffer []byte
}

// dial opens a socket in the network namespace with that descriptor; 0 = that of the calling thread.
func dial(netns int) (*socket, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{NetNS: netns})
	if err != nil {
		return nil, fmt.Errorf("open conntrack, which needs the kernel module nf_conntrack_netlink: %w", err)
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return &socket{conn, raw, make([]byte, 32<<10)}, nil // the largest part of a dump
}

// receive returns the messages of one datagram, which are valid until the next call. Without wait, the error is
// EAGAIN if there is none.
func (s *socket) receive(wait bool) ([]syscall.NetlinkMessage, error) {
	var n int
	var failed error
	err := s.raw.Read(func(fd uintptr) bool {
		n, failed = unix.Read(int(fd), s.buffer)
		return !wait || failed != unix.EAGAIN
	})
	if err = cmp.Or(err, failed); err != nil {
		return nil, err
	}
	return syscall.ParseNetlinkMessage(s.buffer[:n])
}

// ask sends a request, and passes the answers to each until it fails. An answer is valid only during the call.
func (s *socket) ask(kind netlink.HeaderType, flags netlink.HeaderFlags, body []byte, each func(answer []byte) error) error {
	sent, err := s.Send(netlink.Message{Header: netlink.Header{Type: kind, Flags: flags | netlink.Request | netlink.Acknowledge}, Data: body})
	for err == nil {
		var messages []syscall.NetlinkMessage
		messages, err = s.receive(true)
		for _, m := range messages {
			switch {
			case m.Header.Seq != sent.Header.Sequence:
			case m.Header.Type == unix.NLMSG_ERROR || m.Header.Type == unix.NLMSG_DONE:
				if len(m.Data) >= 4 && binary.NativeEndian.Uint32(m.Data) != 0 {
					return syscall.Errno(-int32(binary.NativeEndian.Uint32(m.Data)))
				}
				return nil
			case each != nil:
				if err := each(m.Data); err != nil {
					return err
				}
			}
		}
	}
	return err
}

// A request is the body of a message about one entry.
type request struct {
	*netlink.AttributeEncoder
	protocol uint8
	ipv6     bool
}

// about begins a request about the entry that has this tuple in either direction.
func about(protocol uint8, from, to netip.AddrPort) request {
	r := request{netlink.NewAttributeEncoder(), protocol, from.Addr().Is6()}
	r.ByteOrder = binary.BigEndian
	r.tuple(nl.CTA_TUPLE_ORIG, from, to)
	return r
}

func (r request) nest(kind uint16, fill func(request)) {
	r.Nested(kind, func(inner *netlink.AttributeEncoder) error {
		fill(request{inner, r.protocol, r.ipv6})
		return nil
	})
}

// addresses adds two addresses. The types of their attributes begin at four or six, depending on the family.
func (r request) addresses(four, six uint16, a, b netip.Addr) {
	first := four
	if r.ipv6 {
		first = six
	}
	r.Bytes(first, a.AsSlice())
	r.Bytes(first+1, b.AsSlice())
}

func (r request) tuple(kind uint16, from, to netip.AddrPort) {
	r.nest(kind, func(r request) {
		r.nest(nl.CTA_TUPLE_IP, func(r request) { r.addresses(nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC, from.Addr(), to.Addr()) })
		r.nest(nl.CTA_TUPLE_PROTO, func(r request) {
			r.Uint8(nl.CTA_PROTO_NUM, r.protocol)
			r.Uint16(nl.CTA_PROTO_SRC_PORT, from.Port())
			r.Uint16(nl.CTA_PROTO_DST_PORT, to.Port())
		})
	})
}

// sourceNAT adds CTA_NAT_SRC, with a range of one address and port.
func (r request) sourceNAT(to netip.AddrPort) {
	const source, minIPv4, ports, minIPv6, minPort, maxPort = 6, 1, 3, 4, 1, 2
	r.nest(source, func(r request) {
		r.addresses(minIPv4, minIPv6, to.Addr(), to.Addr())
		r.nest(ports, func(r request) {
			r.Uint16(minPort, to.Port())
			r.Uint16(maxPort, to.Port())
		})
	})
}

// do sends r.
func (s *socket) do(kind netlink.HeaderType, flags netlink.HeaderFlags, r request, each func([]byte) error) error {
	list, err := r.Encode()
	if err != nil {
		return err
	}
	family := byte(unix.AF_INET)
	if r.ipv6 {
		family = unix.AF_INET6
	}
	return s.ask(kind, flags, append([]byte{family, nl.NFNETLINK_V0, 0, 0}, list...), each)
}
