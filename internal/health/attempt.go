package health

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/health/pinged"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// route says how the packets of a probe leave this host.
type route struct {
	to     netip.AddrPort
	from   netip.Addr // invalid: the kernel chooses
	mark   uint32     // SO_MARK, unless 0
	device string     // SO_BINDTODEVICE, unless empty
}

// routeOf returns the route of a target's probes. Its errors match ErrNoResult.
func (p *Prober) routeOf(c *ipvs.Check, t Target) (route, error) {
	r := route{to: t.Address, mark: c.Mark}
	if c.Network != "" {
		if r.device = p.config.Networks[c.Network]; r.device == "" {
			return r, noResult{fmt.Errorf("this director has no interface for the network %q: name it in the agent's configuration", c.Network)}
		}
	}
	var err error
	if c.Through != ipvs.ThroughService {
		r.from, err = p.sourceOf(c, t.Address.Addr())
		return r, err
	}
	if p.config.ServiceMark == nil {
		return r, noResult{errors.New("this director cannot probe through services")}
	}
	if r.mark = p.config.ServiceMark(t.Service, t.Address); r.mark == 0 {
		return r, noResult{errors.New("the kernel has no service yet for probes through a service")}
	}
	if !t.Service.Addr.IsValid() {
		return r, noResult{errors.New("a firewall-mark service has no address to probe")}
	}
	if err := CheckAnswers(t.Service.Addr, t.Address.Addr()); err != nil {
		return r, noResult{err}
	}
	r.to = netip.AddrPortFrom(t.Service.Addr, t.Service.Port)
	if r.to.Port() == 0 {
		r.to = netip.AddrPortFrom(r.to.Addr(), t.Address.Port())
	}
	r.from, err = sourceFor(t.Address)
	return r, err
}

// sourceFor returns the address from which this host sends packets to a server. For packets to a
// virtual address of this host, the kernel would otherwise use the virtual address as the source.
func sourceFor(server netip.AddrPort) (netip.Addr, error) {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(server.Addr(), 9))) // sends nothing
	if err != nil {
		return netip.Addr{}, err
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(), nil
}

// configure sets the options of a new socket.
func (r *route) configure(fd int) error {
	if r.mark != 0 {
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, int(r.mark)); err != nil {
			return noResult{fmt.Errorf("set the firewall mark of a probe: %w", err)}
		}
	}
	if r.device == "" {
		return nil
	}
	err := unix.BindToDevice(fd, host.Short(r.device))
	switch {
	case errors.Is(err, unix.ENODEV):
		return errNoInterface(r.device)
	case err != nil:
		return noResult{fmt.Errorf("bind a probe to interface %s: %w", r.device, err)}
	}
	return nil
}

// errNoInterface returns a probe failure. It does not match ErrNoResult, because clients'
// packets would not reach the server either.
func errNoInterface(name string) error { return fmt.Errorf("this director has no interface %s", name) }

func (r *route) control(_, _ string, c syscall.RawConn) error {
	var err error
	return errors.Join(c.Control(func(fd uintptr) { err = r.configure(int(fd)) }), err)
}

// attempt is one probe of one server, in a goroutine of its own.
type attempt struct {
	route
	target  Target
	grant   // of a probe that has passed
	pings   *pings
	backlog *backlog
	memory  *pinged.Memory
	host    pinged.Host
	trace   *Trace // nil: no trace is recorded
	doubt   error  // the outcome if a UDP server is silent; see refuser.doubt

	// For Prober.hangUp:
	conn    *conn     // nil without a TCP connection
	tls     *tls.Conn // on top of conn, or nil
	goodbye func()    // ends the dialogue, or nil
}

// stream returns the TCP connection, with TLS if it has any.
func (a *attempt) stream() net.Conn {
	if a.tls != nil {
		return a.tls
	}
	return a.conn
}

// note adds a step to the trace, if there is one.
func (a *attempt) note(format string, args ...any) {
	if a.trace != nil {
		a.trace.add(format, args...)
	}
}

// maxAnswer is the number of bytes that a probe reads from a server, headers and certificates
// included. Only a body digest needs more.
const maxAnswer = 256 << 10

// conn is a connection whose reads have a limit and end with a context.
type conn struct {
	net.Conn
	left     int // bytes that may still be read
	stop     func() bool
	failed   error    // of the last read
	expired  bool     // the context has ended before the question
	computes *backlog // set during a TLS handshake, which leaves its processor to others while it waits for the server
}

func (c *conn) Read(b []byte) (n int, err error) {
	if c.left <= 0 {
		c.failed = errors.New("the answer is too long")
		return 0, c.failed
	}
	if c.computes != nil {
		c.computes.pause()
		defer c.computes.compute()
	}
	n, c.failed = c.Conn.Read(b[:min(len(b), c.left)])
	c.left -= n
	return n, c.failed
}

func (c *conn) Write(b []byte) (int, error) {
	if c.computes != nil {
		c.computes.pause()
		defer c.computes.compute()
	}
	return c.Conn.Write(b)
}

func (c *conn) Close() error {
	c.stop()
	return c.Conn.Close()
}

// bind makes a connection end with ctx.
func bind(ctx context.Context, c net.Conn) *conn {
	if deadline, ok := ctx.Deadline(); ok {
		_ = c.SetDeadline(deadline)
	}
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	return &conn{Conn: c, left: maxAnswer, stop: stop}
}

// dialTCP connects to the server. The question leaves the connection open for Prober.hangUp.
func (a *attempt) dialTCP(ctx context.Context) (*conn, error) {
	a.noteRoute()
	d := net.Dialer{KeepAlive: -1, Control: a.control}
	c, err := d.DialTCP(ctx, "tcp", a.local(), a.to)
	if err != nil {
		return nil, err
	}
	a.note("connected from %s", c.LocalAddr())
	a.conn = bind(ctx, c)
	return a.conn, nil
}

func (a *attempt) dialUDP(ctx context.Context) (*conn, error) {
	a.noteRoute()
	d := net.Dialer{Control: func(network, address string, c syscall.RawConn) error {
		return errors.Join(a.control(network, address, c), reportErrors(c, a.to.Addr()))
	}}
	c, err := d.DialUDP(ctx, "udp", a.local(), a.to)
	if err != nil {
		return nil, err
	}
	return bind(ctx, c), nil
}

// reportErrors makes a UDP socket report each ICMP error. By default, a UDP socket ignores errors
// such as "host unreachable" from a router.
func reportErrors(c syscall.RawConn, to netip.Addr) error {
	level, option := unix.IPPROTO_IP, unix.IP_RECVERR
	if to.Is6() {
		level, option = unix.IPPROTO_IPV6, unix.IPV6_RECVERR
	}
	var err error
	return errors.Join(c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), level, option, 1) }), err)
}

func (a *attempt) local() netip.AddrPort {
	if !a.from.IsValid() {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(a.from, 0)
}

func (a *attempt) noteRoute() {
	if a.trace == nil {
		return
	}
	text := "connect to " + a.to.String()
	if a.from.IsValid() {
		text += " from " + a.from.String()
	}
	if a.device != "" {
		text += " by interface " + a.device
	}
	if a.mark != 0 {
		text += fmt.Sprintf(" with firewall mark %d", a.mark)
	}
	a.note("%s", text)
}
