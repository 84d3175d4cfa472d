package health

import (
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"
)

// connector opens many TCP connections at once. It makes the kernel answer a SYN/ACK with an RST
// instead of an ACK: the server's program sees no connection, and neither side keeps a TIME_WAIT.
// Only one goroutine may use it.
type connector struct {
	epoll  int
	events []unix.EpollEvent
	added  unix.EpollEvent  // the argument of EpollCtl, kept because it would escape each time
	open   map[int32]*probe // by descriptor
}

func newConnector() (*connector, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create an epoll instance: %w", err)
	}
	return &connector{epoll: fd, events: make([]unix.EpollEvent, 256), open: map[int32]*probe{}}, nil
}

func (c *connector) close() {
	for fd := range c.open {
		_ = unix.Close(int(fd))
	}
	_ = unix.Close(c.epoll)
}

// The kernel only reads it.
var reset = unix.Linger{Onoff: 1}

// connect sends a SYN for p. An error is the outcome of the probe. Otherwise poll reports the
// outcome, or abort ends the wait.
func (c *connector) connect(p *probe, r *route) error {
	family := unix.AF_INET
	if r.to.Addr().Is6() {
		family = unix.AF_INET6
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	if err := c.begin(fd, p, r); err != nil {
		_ = unix.Close(fd)
		return err
	}
	p.fd = int32(fd)
	c.open[p.fd] = p
	return nil
}

func (c *connector) begin(fd int, p *probe, r *route) error {
	// Without quick ACKs, the kernel delays the ACK for the SYN/ACK by 40 ms or more.
	if err := unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0); err != nil {
		return err
	}
	if err := unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &reset); err != nil {
		return err
	}
	if err := r.configure(fd); err != nil {
		return err
	}
	if r.from.IsValid() {
		if err := unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1); err != nil {
			return err
		}
		if err := unix.Bind(fd, sockaddr(netip.AddrPortFrom(r.from, 0))); err != nil {
			return err
		}
	}
	if p.sockaddr == nil || p.connects != r.to {
		p.sockaddr, p.connects = sockaddr(r.to), r.to
	}
	if err := unix.Connect(fd, p.sockaddr); err != nil && !errors.Is(err, unix.EINPROGRESS) {
		return err
	}
	c.added = unix.EpollEvent{Events: unix.EPOLLOUT, Fd: int32(fd)}
	return unix.EpollCtl(c.epoll, unix.EPOLL_CTL_ADD, fd, &c.added)
}

func sockaddr(a netip.AddrPort) unix.Sockaddr {
	if a.Addr().Is4() {
		return &unix.SockaddrInet4{Port: int(a.Port()), Addr: a.Addr().As4()}
	}
	return &unix.SockaddrInet6{Port: int(a.Port()), Addr: a.Addr().As16()}
}

// poll calls done for each probe whose server has answered. It does not wait. done must not call
// connect: a new connection could get the descriptor of an event that has not been handled yet.
func (c *connector) poll(done func(*probe, error)) {
	for len(c.open) > 0 {
		n, err := unix.EpollWait(c.epoll, c.events, 0)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return
		}
		for _, event := range c.events[:max(n, 0)] {
			p := c.open[event.Fd]
			var answer error
			if event.Events&(unix.EPOLLERR|unix.EPOLLHUP) != 0 {
				if code, err := unix.GetsockoptInt(int(event.Fd), unix.SOL_SOCKET, unix.SO_ERROR); err == nil && code != 0 {
					answer = unix.Errno(code)
				}
			}
			c.abort(p)
			done(p, answer)
		}
		if err == nil && n < len(c.events) {
			return
		}
	}
}

// abort closes the connection of p.
func (c *connector) abort(p *probe) {
	delete(c.open, p.fd)
	_ = unix.Close(int(p.fd))
}
