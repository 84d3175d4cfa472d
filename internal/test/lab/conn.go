package lab

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// ErrNoAnswer means that a connection hangs. It may still recover.
var ErrNoAnswer = fmt.Errorf("no answer: %w", os.ErrDeadlineExceeded)

// A message has a kind, an unused byte, a round of two bytes, and the number of its connection.
type message [8]byte

// The kinds of messages. No text begins with these bytes.
const (
	kindPing   = 0xf8 + iota // from the client, and back as an echo
	kindPush                 // from the server
	kindAnswer               // from the client, to a push
)

func (m message) round() uint16 { return binary.BigEndian.Uint16(m[2:]) }
func (m message) conn() uint32  { return binary.BigEndian.Uint32(m[4:]) }

// A Conn is a TCP connection or a UDP flow to any echo server. It accepts only the answers to its own messages.
//
// Set its options, and call Open or Dial. It is idle between the calls of Ping, unless KeepBusy runs.
type Conn struct {
	To   netip.AddrPort
	From netip.AddrPort // optional; Dial sets it
	UDP  bool

	Lossy       bool         // an ICMP error does not end it
	Graceful    bool         // Close sends a FIN; the default is a reset, so that the client does not run out of ports
	Pinned      bool         // it ends if it reaches another Server, or reaches it from another source than at first
	ServerFirst bool         // after the first answer, its Server pushes each ping, and the client answers; needs Pinned
	Stray       func(string) // is told of a message that is not its own; if nil, such a message ends it

	// Roams lets a pinned flow go on at another Server or from another source. Far then follows it.
	Roams bool

	Opened time.Time // when Dial was called

	id      uint32
	file    *os.File
	reading sync.Once
	heard   chan struct{} // the answer of this round has arrived
	life    context.Context
	end     context.CancelCauseFunc

	mu    sync.Mutex
	round uint16 // 0 until the first answer
	stats Stats
	far   End
}

// Stats are the messages of a connection so far.
type Stats struct {
	Sent, Answered int
	Last           time.Time     // the last answer; before that, the first message
	Silence        time.Duration // the longest time that has ended with an answer
	Err            error         // why the connection has ended
}

var (
	conns  atomic.Uint32
	pinned sync.Map // the open connections that servers check, by number
)

func (c *Conn) String() string {
	return fmt.Sprintf("%s from %s to %s", map[bool]string{false: "tcp", true: "udp"}[c.UDP], c.From, c.To)
}

// Open is Dial on a host.
func (c *Conn) Open(host string) error { return Enter(host, c.Dial) }

// Dial begins to connect from the host of the calling thread. It does not wait for the server.
func (c *Conn) Dial() error {
	c.Opened, c.id, c.heard = time.Now(), conns.Add(1), make(chan struct{}, 1)
	c.life, c.end = context.WithCancelCause(context.Background())
	family, kind := unix.AF_INET6, unix.SOCK_STREAM
	if c.To.Addr().Is4() {
		family = unix.AF_INET
	}
	if c.UDP {
		kind = unix.SOCK_DGRAM
	}
	fd, err := unix.Socket(family, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		if err = c.connect(fd); err != nil {
			_ = unix.Close(fd)
		}
	}
	if err != nil {
		return fmt.Errorf("connect to %s: %w", c.To, err)
	}
	c.file = os.NewFile(uintptr(fd), c.To.String())
	if c.Pinned {
		pinned.Store(c.id, c)
	}
	return nil
}

func (c *Conn) connect(fd int) (err error) {
	if !c.UDP {
		err = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1)
	}
	if err == nil && !c.Graceful {
		err = unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	}
	if err == nil && c.From.IsValid() {
		err = unix.Bind(fd, sockaddr(c.From))
	}
	if err == nil {
		err = unix.Connect(fd, sockaddr(c.To))
	}
	if err != nil && !errors.Is(err, unix.EINPROGRESS) {
		return err
	}
	local, err := unix.Getsockname(fd)
	switch a := local.(type) {
	case *unix.SockaddrInet4:
		c.From = netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		c.From = netip.AddrPortFrom(netip.AddrFrom16(a.Addr), uint16(a.Port))
	}
	return err
}

func sockaddr(a netip.AddrPort) unix.Sockaddr {
	if a.Addr().Is4() {
		return &unix.SockaddrInet4{Port: int(a.Port()), Addr: a.Addr().As4()}
	}
	return &unix.SockaddrInet6{Port: int(a.Port()), Addr: a.Addr().As16()}
}

// Established waits for the handshake of TCP, and sends nothing.
func (c *Conn) Established(within time.Duration) error {
	raw, err := c.file.SyscallConn()
	if err != nil {
		return err
	}
	_ = c.file.SetWriteDeadline(time.Now().Add(within))
	late := raw.Write(func(fd uintptr) bool { _, err = unix.Write(int(fd), nil); return !errors.Is(err, unix.EAGAIN) })
	return cmp.Or(late, err)
}

// Close ends the connection. It may be called again, and after Dial has failed.
func (c *Conn) Close() {
	if c.file != nil {
		c.end(os.ErrClosed)
		pinned.Delete(c.id)
		_ = c.file.Close()
	}
}

// Send sends a message, and does not wait for the answer. It waits for the handshake of TCP for at most that time.
func (c *Conn) Send(within time.Duration) error {
	c.mu.Lock()
	if c.stats.Sent++; c.stats.Sent == 1 {
		c.stats.Last = time.Now()
	}
	if c.stats.Answered > 0 {
		c.round++
	}
	select {
	case <-c.heard: // a late answer of the last round
	default:
	}
	m, push := message{kindPing}, c.far.send
	binary.BigEndian.PutUint16(m[2:], c.round)
	binary.BigEndian.PutUint32(m[4:], c.id)
	c.mu.Unlock()
	if c.ServerFirst && m.round() > 0 {
		m[0] = kindPush
		push(m[:])
		return nil
	}
	err := c.write(m, within)
	if err == nil { // an earlier reader might take the error of a refused connection
		c.reading.Do(func() { go c.read() })
	}
	return err
}

func (c *Conn) write(m message, within time.Duration) error {
	_ = c.file.SetWriteDeadline(time.Now().Add(within))
	_, err := c.file.Write(m[:])
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return ErrNoAnswer
	case err != nil && !c.Lossy:
		c.end(err)
	}
	return context.Cause(c.life)
}

// read is the client's program.
func (c *Conn) read() {
	for m := (message{}); c.life.Err() == nil; {
		switch _, err := io.ReadFull(c.file, m[:]); {
		case err != nil && c.Lossy && c.UDP:
		case err != nil:
			c.end(err)
		case m.conn() == c.id && m[0] == kindPing:
			c.hear(m)
		case m.conn() == c.id && m[0] == kindPush:
			m[0] = kindAnswer
			_ = c.write(m, time.Minute) // the server then misses the answer
		case c.Stray != nil:
			c.Stray(fmt.Sprintf("%s has got the message % x", c, m))
		default:
			c.end(fmt.Errorf("the message % x is not its own", m))
		}
	}
}

// hear notes an answer at either end.
func (c *Conn) hear(m message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.stats.Answered, c.stats.Last, c.stats.Silence = c.stats.Answered+1, now, max(c.stats.Silence, now.Sub(c.stats.Last))
	if m.round() == c.round && len(c.heard) == 0 {
		c.heard <- struct{}{}
	}
}

// Ping sends a message and waits for its answer. It returns ErrNoAnswer, or why the connection has ended.
// Only one call may run at a time.
func (c *Conn) Ping(within time.Duration) error {
	late := time.NewTimer(within)
	defer late.Stop()
	if err := c.Send(within); err != nil {
		return err
	}
	err := ErrNoAnswer
	select {
	case <-c.heard:
		return nil
	case <-c.life.Done():
		err = context.Cause(c.life)
	case <-late.C:
	}
	if len(c.heard) > 0 { // the server has answered first
		return nil
	}
	return err
}

// KeepBusy pings at the intervals that every returns, until a ping fails or lasts longer than limit. It then closes
// the connection.
func (c *Conn) KeepBusy(every func() time.Duration, limit time.Duration) {
	defer c.Close()
	for c.life.Err() == nil {
		sent := time.Now()
		if err := c.Ping(limit); err != nil {
			c.end(err)
			return
		}
		time.Sleep(time.Until(sent.Add(every())))
	}
}

// Stats returns what has happened so far.
func (c *Conn) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.Err = context.Cause(c.life)
	return c.stats
}

// Lost pings the connections side by side, and returns those that fail, and for each why. Those whose client speaks go
// first, because they might take the translated ports of the others.
func Lost(all []*Conn, within time.Duration) (lost []*Conn, why []error) {
	errs := make([]error, len(all))
	for _, serverFirst := range []bool{false, true} {
		var asking sync.WaitGroup
		for i, c := range all {
			if c.ServerFirst == serverFirst {
				asking.Go(func() { errs[i] = c.Ping(within) })
			}
		}
		asking.Wait()
	}
	for i, c := range all {
		if errs[i] == nil {
			continue
		}
		what := fmt.Sprintf("%s, opened at %s", c, c.Opened.Format(time.StampMilli))
		if far := c.Far(); c.Pinned {
			what += fmt.Sprintf(", on %s as %s, server first %t", far.Server, far.Source, c.ServerFirst)
		}
		lost, why = append(lost, c), append(why, fmt.Errorf("%s: %w", what, errs[i]))
	}
	return lost, why
}
