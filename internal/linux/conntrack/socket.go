package conntrack

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/quiet"
)

// A socket exchanges ctnetlink's messages. It never waits, because the kernel answers within the system call. Go's poller
// does not know it: that would wake a thread for each message, even while nobody reads.
type socket struct {
	*os.File
	raw    syscall.RawConn
	port   uint32
	buffer []byte
}

// dial opens a socket in the network namespace with that descriptor; 0 = that of the calling thread.
func dial(netns int, prepare func(*netlink.Conn) error) (*socket, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{NetNS: netns})
	if err != nil {
		return nil, fmt.Errorf("open conntrack, which needs the kernel module nf_conntrack_netlink: %w", err)
	}
	defer conn.Close()
	raw, err := conn.SyscallConn()
	if err = cmp.Or(err, prepare(conn)); err != nil {
		return nil, err
	}
	var own int
	if err := control(raw, func(fd int) (err error) { own, err = unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0); return err }); err != nil {
		return nil, err
	}
	blocking := unix.SetNonblock(own, false) // NewFile gives any other descriptor to the poller
	const largest = 32 << 10                 // part of a dump
	s := &socket{File: os.NewFile(uintptr(own), "conntrack"), port: conn.PID(), buffer: make([]byte, largest)}
	s.raw, err = s.SyscallConn()
	if err = cmp.Or(err, blocking, unix.SetNonblock(own, true)); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func control(raw syscall.RawConn, do func(fd int) error) (failed error) {
	err := raw.Control(func(fd uintptr) { failed = do(int(fd)) })
	return cmp.Or(err, failed)
}

// A message comes from the kernel. Its body is valid until the socket reads again.
type message struct {
	kind, flags uint16
	tag         uint32
	body        []byte
}

// result reports whether m ends a request, and with which error.
func (m message) result() (ends bool, err error) {
	if ends = m.kind == unix.NLMSG_ERROR || m.kind == unix.NLMSG_DONE; ends && len(m.body) >= 4 {
		if code := int32(binary.NativeEndian.Uint32(m.body)); code != 0 {
			err = syscall.Errno(-code)
		}
	}
	return ends, err
}

// receive passes the messages that wait to each, until that fails.
func (s *socket) receive(read func(fd int, b []byte) (int, error), each func(message) error) error {
	return control(s.raw, func(fd int) error {
		for host := binary.NativeEndian; ; {
			n, err := read(fd, s.buffer)
			if err == unix.EAGAIN {
				return nil
			} else if err != nil {
				return err
			}
			for b := s.buffer[:n]; len(b) >= unix.NLMSG_HDRLEN; {
				size := int(host.Uint32(b))
				if size < unix.NLMSG_HDRLEN || size > len(b) {
					return unix.EBADMSG
				}
				if err := each(message{host.Uint16(b[4:]), host.Uint16(b[6:]), host.Uint32(b[8:]), b[unix.NLMSG_HDRLEN:size]}); err != nil {
					return err
				}
				b = b[min(aligned(size), len(b)):]
			}
		}
	})
}

// send sends and empties r.
func (s *socket) send(r *requests) error {
	_, err := s.Write(r.b)
	r.b = r.b[:0]
	return err
}

// exchange sends r, and passes the answers to each. A change that succeeds has none.
func (s *socket) exchange(r *requests, each func(tag uint32, body []byte, refusal error)) error {
	if len(r.b) == 0 {
		return nil
	}
	if err := s.send(r); err != nil {
		return err
	}
	err := s.receive(quiet.Receive, func(m message) error {
		_, refusal := m.result()
		each(m.tag, m.body, refusal)
		return nil
	})
	if err != nil { // the next requests must not get the remaining answers
		_ = s.receive(quiet.Receive, func(message) error { return nil })
	}
	return err
}

// ask is exchange for one request.
func (s *socket) ask(r *requests) (answer []byte, refused error) {
	err := s.exchange(r, func(_ uint32, body []byte, refusal error) { answer, refused = body, refusal })
	return answer, cmp.Or(err, refused)
}
