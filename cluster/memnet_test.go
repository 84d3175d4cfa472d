package cluster

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"reflect"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/cluster/peer"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// latency is how long a message travels. Without any, a loop of requests would keep the fake clock from advancing.
const latency = 250 * time.Microsecond

// A memNet is an IPv4 network in memory. A goroutine that waits for it lets the fake clock advance, unlike one that
// waits for a socket. It loses nothing, and its buffers never fill.
type memNet struct {
	listeners sync.Map // *memListener by netip.AddrPort
	sockets   sync.Map // the *queue of a UDP socket by netip.AddrPort
}

// attach makes a port and its datagrams use the network.
func (m *memNet) attach(p *peer.Port) {
	setField(p, m.listen, "listen")
	setField(p, func(ctx context.Context, _, address string) (net.Conn, error) {
		return m.dial(ctx, p.Address.Addr(), address)
	}, "dial")
	if d := p.Datagrams; d != nil {
		in := newQueue()
		setField(d, func(at netip.AddrPort) (net.Conn, error) { return m.bind(at, in) }, "bind")
		setField(d, m.sendTo, "sendTo")
		setField(d, in.receive, "inbox", "receive")
	}
}

// setField sets an unexported field of package peer, which could never take back an exported name.
func setField(object, value any, path ...string) {
	field := reflect.ValueOf(object).Elem()
	for _, name := range path {
		field = field.FieldByName(name)
	}
	reflect.NewAt(field.Type(), unsafe.Pointer(field.UnsafeAddr())).Elem().Set(reflect.ValueOf(value))
}

// A queue holds the messages to one socket.
type queue struct {
	mu       sync.Mutex
	changed  sync.Cond
	messages [][]byte
	arrived  int // how many of the messages have arrived
	deadline time.Time
	timer    *time.Timer // for the deadline
	closed   bool        // by the reader
	ended    bool        // by the writer
}

func newQueue() *queue {
	q := &queue{}
	q.changed.L = &q.mu
	return q
}

func (q *queue) change(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f()
	q.changed.Broadcast()
}

// put adds a message. The caller must hold mu.
func (q *queue) put(b []byte) {
	q.messages = append(q.messages, bytes.Clone(b))
	time.AfterFunc(latency, func() { q.change(func() { q.arrived++ }) })
}

// await returns nil when a message has arrived. The caller must hold mu.
func (q *queue) await() error {
	for {
		switch {
		case q.closed:
			return net.ErrClosed
		case expired(q.deadline):
			return os.ErrDeadlineExceeded
		case q.arrived > 0:
			return nil
		case q.ended && len(q.messages) == 0:
			return io.EOF
		}
		q.changed.Wait()
	}
}

func expired(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

// pop drops the first message. The caller must hold mu.
func (q *queue) pop() {
	q.messages[0], q.messages = nil, q.messages[1:]
	q.arrived--
}

func (q *queue) SetReadDeadline(t time.Time) error {
	q.change(func() {
		if q.deadline = t; q.timer != nil {
			q.timer.Stop()
		}
		if !t.IsZero() {
			q.timer = time.AfterFunc(time.Until(t), func() { q.change(func() {}) })
		}
	})
	return nil
}

type memListener struct {
	network *memNet
	address netip.AddrPort

	mu      sync.Mutex
	backlog chan net.Conn
	closed  bool
}

func (m *memNet) listen(_ context.Context, _, address string) (net.Listener, error) {
	l := &memListener{network: m, address: netip.MustParseAddrPort(address), backlog: make(chan net.Conn, 1024)}
	if _, used := m.listeners.LoadOrStore(l.address, l); used {
		return nil, syscall.EADDRINUSE
	}
	return l, nil
}

func (l *memListener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.address) }

func (l *memListener) Accept() (net.Conn, error) {
	if conn, ok := <-l.backlog; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l *memListener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.closed = true
		l.network.listeners.Delete(l.address)
		close(l.backlog)
		for conn := range l.backlog {
			conn.Close()
		}
	}
	return nil
}

// offer reports whether the connection now waits for Accept.
func (l *memListener) offer(conn net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || len(l.backlog) == cap(l.backlog) {
		return false
	}
	l.backlog <- conn
	return true
}

func (m *memNet) dial(ctx context.Context, from netip.Addr, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if err == nil && !notify.Sleep(ctx, 2*latency) {
		err = ctx.Err()
	}
	if err == nil {
		there, back, source := newQueue(), newQueue(), netip.AddrPortFrom(from, 40_000)
		if l, ok := m.listeners.Load(to); ok && l.(*memListener).offer(&memConn{queue: there, out: back, local: to, remote: source}) {
			return &memConn{queue: back, out: there, local: source, remote: to}, nil
		}
		err = os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: err}
}

// A memConn is one end of a TCP connection. The other end sees at once that it was closed.
type memConn struct {
	*queue
	out           *queue
	local, remote netip.AddrPort

	// out.mu guards these.
	writeDeadline time.Time
	reset         bool // a write has found the other end closed
}

func (c *memConn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *memConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *memConn) Read(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.await(); err != nil {
		return 0, err
	}
	n := copy(b, c.messages[0])
	if c.messages[0] = c.messages[0][n:]; len(c.messages[0]) == 0 {
		c.pop()
	}
	return n, nil
}

func (c *memConn) Write(b []byte) (int, error) {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	switch {
	case c.out.ended:
		return 0, net.ErrClosed
	case expired(c.writeDeadline):
		return 0, os.ErrDeadlineExceeded
	case c.reset:
		return 0, syscall.EPIPE
	case c.out.closed: // as in TCP, the first write is lost without an error
		c.reset = true
	case len(b) > 0:
		c.out.put(b)
	}
	return len(b), nil
}

func (c *memConn) Close() error {
	c.change(func() { c.closed = true })
	c.out.change(func() { c.out.ended = true })
	return nil
}

func (c *memConn) SetDeadline(t time.Time) error {
	_ = c.SetWriteDeadline(t)
	return c.SetReadDeadline(t)
}

func (c *memConn) SetWriteDeadline(t time.Time) error {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.writeDeadline = t
	return nil
}

func (c *memConn) SyscallConn() (syscall.RawConn, error) { return rawStream{rawSocket{c.queue}}, nil }

// noFile is the descriptor of the sockets in memory. Each system call refuses it.
const noFile = ^uintptr(0)

// emptySocket is a descriptor on which nothing ever arrives.
var emptySocket = sync.OnceValues(func() ([2]int, error) {
	return unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
})

// A rawStream lets package peer ask the kernel whether a connection is open and idle.
type rawStream struct{ rawSocket }

func (r rawStream) Read(peek func(fd uintptr) bool) error {
	empty, err := emptySocket()
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err != nil:
		return err
	case expired(r.deadline):
		return os.ErrDeadlineExceeded
	case r.closed || r.ended || r.arrived > 0:
		peek(noFile)
	default:
		peek(uintptr(empty[0]))
	}
	return nil
}

// A rawSocket is the syscall.RawConn of a UDP socket.
type rawSocket struct{ *queue }

func (r rawSocket) Control(f func(fd uintptr)) error {
	r.mu.Lock()
	closed := r.closed
	r.mu.Unlock()
	if closed {
		return net.ErrClosed
	}
	f(noFile)
	return nil
}

func (r rawSocket) Write(f func(fd uintptr) bool) error {
	return r.Control(func(fd uintptr) { f(fd) })
}

func (r rawSocket) Read(f func(fd uintptr) bool) (err error) {
	for err == nil && !f(noFile) {
		r.mu.Lock()
		err = r.await()
		r.mu.Unlock()
	}
	return err
}

// A memSocket is a UDP socket.
type memSocket struct {
	net.Conn // nil: package peer uses only the methods below
	in       *queue
	unbind   func()
}

func (m *memNet) bind(address netip.AddrPort, in *queue) (net.Conn, error) {
	if _, used := m.sockets.LoadOrStore(address, in); used {
		return nil, syscall.EADDRINUSE
	}
	return memSocket{in: in, unbind: func() { m.sockets.CompareAndDelete(address, in) }}, nil
}

func (s memSocket) SyscallConn() (syscall.RawConn, error) { return rawSocket{s.in}, nil }
func (s memSocket) SetReadDeadline(t time.Time) error     { return s.in.SetReadDeadline(t) }

func (s memSocket) Close() error {
	s.unbind()
	s.in.change(func() { s.in.closed = true })
	return nil
}

// sendTo stands for quiet.Send.
func (m *memNet) sendTo(_ int, b []byte, to unix.Sockaddr) error {
	address := to.(*unix.SockaddrInet4)
	if found, ok := m.sockets.Load(netip.AddrPortFrom(netip.AddrFrom4(address.Addr), uint16(address.Port))); ok {
		q := found.(*queue)
		q.mu.Lock()
		defer q.mu.Unlock()
		q.put(b)
	}
	return nil
}

// receive stands for quiet.Receive.
func (q *queue) receive(_ int, b []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.arrived == 0 || q.closed {
		return 0, unix.EAGAIN
	}
	defer q.pop()
	return copy(b, q.messages[0]), nil
}
