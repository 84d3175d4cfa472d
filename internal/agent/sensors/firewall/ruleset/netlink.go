package ruleset

import (
	"bytes"
	"encoding/binary"
	"errors"
	"iter"
	"syscall"

	"golang.org/x/sys/unix"
)

// attributes are netlink attributes. What is missing or damaged reads as the zero value.
type attributes []byte

func (a attributes) all() iter.Seq2[uint16, attributes] {
	return func(yield func(uint16, attributes) bool) {
		for a := a; len(a) >= unix.NLA_HDRLEN; {
			n := int(binary.NativeEndian.Uint16(a))
			if n < unix.NLA_HDRLEN || n > len(a) || !yield(binary.NativeEndian.Uint16(a[2:])&^(unix.NLA_F_NESTED|unix.NLA_F_NET_BYTEORDER), a[unix.NLA_HDRLEN:n]) {
				return
			}
			a = a[min(len(a), (n+3)&^3):]
		}
	}
}

func (a attributes) get(kind uint16) attributes {
	for k, value := range a.all() {
		if k == kind {
			return value
		}
	}
	return nil
}

func (a attributes) text(kind uint16) string { return string(bytes.TrimRight(a.get(kind), "\x00")) }

func (a attributes) value(kind uint16) []byte { return a.get(kind).get(unix.NFTA_DATA_VALUE) }

func (a attributes) number(kind uint16) uint32 {
	if b := a.get(kind); len(b) == 4 {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (a attributes) with(kind uint16, text string) attributes {
	return a.nest(kind, append([]byte(text), 0))
}

func (a attributes) nest(kind uint16, value []byte) attributes {
	a = binary.NativeEndian.AppendUint16(a, uint16(unix.NLA_HDRLEN+len(value)))
	a = append(binary.NativeEndian.AppendUint16(a, kind), value...)
	return append(a, make([]byte, -len(value)&3)...)
}

// A socket asks nftables. The netlink libraries cannot leave a dump before its end, nor go on when the ruleset changes.
// It stays open, because the kernel takes the lock of all transactions when such a socket closes.
type socket struct {
	fd     int
	buffer []byte // nil: closed
}

var errEnough = errors.New("too many objects")

func (s *socket) open() (err error) {
	if s.fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER); err != nil {
		return err
	}
	s.buffer = make([]byte, 32<<10) // the largest part of a dump
	return unix.SetsockoptTimeval(s.fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Sec: 1})
}

func (s *socket) close() {
	if s.buffer != nil {
		s.buffer = nil
		_ = unix.Close(s.fd) // nothing was written
	}
}

// ask sends a request, and passes each answer to each, which may keep it. It returns errEnough when each returns false.
func (s *socket) ask(kind, flags uint16, family uint8, filter attributes, each func(family uint8, a attributes) bool) (err error) {
	defer func() {
		if err != nil && !errors.Is(err, unix.ENOENT) {
			s.close() // the only way to end a dump
		}
	}()
	if s.buffer == nil {
		if err := s.open(); err != nil {
			return err
		}
	}
	const generic = 4 // struct nfgenmsg
	request := append(make([]byte, unix.NLMSG_HDRLEN+generic), filter...)
	binary.NativeEndian.PutUint32(request, uint32(len(request)))
	binary.NativeEndian.PutUint16(request[4:], unix.NFNL_SUBSYS_NFTABLES<<8|kind)
	binary.NativeEndian.PutUint16(request[6:], unix.NLM_F_REQUEST|flags)
	request[unix.NLMSG_HDRLEN] = family
	if err := unix.Sendto(s.fd, request, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	for {
		n, err := unix.Read(s.fd, s.buffer)
		if errors.Is(err, unix.EINTR) {
			continue
		} else if err != nil {
			return err
		}
		messages, err := syscall.ParseNetlinkMessage(bytes.Clone(s.buffer[:n]))
		if err != nil {
			return err
		}
		for _, m := range messages {
			switch {
			case len(m.Data) < generic:
				return unix.EBADMSG
			case m.Header.Type == unix.NLMSG_DONE, m.Header.Type == unix.NLMSG_ERROR:
				if code := int32(binary.NativeEndian.Uint32(m.Data)); code < 0 {
					return unix.Errno(-code)
				}
				return nil
			case !each(m.Data[0], m.Data[generic:]):
				return errEnough
			case flags&unix.NLM_F_DUMP == 0:
				return nil
			}
		}
	}
}
