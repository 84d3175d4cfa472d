package e2e_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/lab"
)

const (
	pingInterval = 100 * time.Millisecond // interval between the pings of a held connection
	restInterval = time.Second            // interval of an idle connection
	deadAfter    = 10 * time.Second       // a connection without an echo for this long is dead
	attemptTime  = 250 * time.Millisecond // time limit for serving a newcomer
)

// connect opens a TCP connection from a host.
func connect(ns string, to netip.AddrPort) (conn *os.File, err error) {
	err = netlab.Enter(ns, func() (err error) {
		conn, err = dial(to)
		return err
	})
	return conn, err
}

// dial opens a TCP connection from the network namespace of the current thread. Reads and writes
// wait until the connection is established, and fail if it is refused.
func dial(to netip.AddrPort) (*os.File, error) {
	family := unix.AF_INET
	var address unix.Sockaddr = &unix.SockaddrInet4{Port: int(to.Port())}
	if to.Addr().Is4() {
		address.(*unix.SockaddrInet4).Addr = to.Addr().As4()
	} else {
		family = unix.AF_INET6
		address = &unix.SockaddrInet6{Port: int(to.Port()), Addr: to.Addr().As16()}
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("socket for %s: %w", to, err)
	}
	// Close with a reset, so that the client does not run out of ports.
	err = unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	if err == nil {
		err = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1)
	}
	if err == nil {
		if err = unix.Connect(fd, address); errors.Is(err, unix.EINPROGRESS) {
			err = nil
		}
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("connect to %s: %w", to, err)
	}
	return os.NewFile(uintptr(fd), to.String()), nil
}

// ping sends a number and waits for its echo.
func ping(conn *os.File, number uint64, within time.Duration) error {
	if err := conn.SetDeadline(time.Now().Add(within)); err != nil {
		return err
	}
	var sent, got [8]byte
	binary.BigEndian.PutUint64(sent[:], number)
	if _, err := conn.Write(sent[:]); err != nil {
		return err
	}
	if _, err := io.ReadFull(conn, got[:]); err != nil {
		return err
	}
	if got != sent {
		return fmt.Errorf("sent % x, got % x", sent, got)
	}
	return nil
}

// connection is a connection that a client holds.
type connection struct {
	to     netip.AddrPort
	conn   *os.File
	rests  *atomic.Bool
	from   string    // address and port of the client, known after the first echo
	opened time.Time // start of the connection attempt

	mu   sync.Mutex
	echo time.Time // time of the last echo; zero = none
	err  error     // reason for the end of the connection
}

// run sends pings until the connection is dead or closed.
func (c *connection) run() {
	defer c.conn.Close()
	for number := uint64(0); ; number++ {
		sent := time.Now()
		err := ping(c.conn, number, deadAfter)
		c.mu.Lock()
		if err != nil {
			c.err = err
			c.mu.Unlock()
			return
		}
		c.echo = time.Now()
		if number == 0 {
			c.from = localAddress(c.conn)
		}
		c.mu.Unlock()
		next := sent.Add(pingInterval)
		if c.rests.Load() {
			next = sent.Add(restInterval)
		}
		time.Sleep(time.Until(next))
	}
}

// localAddress returns the client's address and port.
func localAddress(conn *os.File) (local string) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return ""
	}
	_ = raw.Control(func(fd uintptr) {
		switch a, _ := unix.Getsockname(int(fd)); a := a.(type) {
		case *unix.SockaddrInet4:
			local = netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port)).String()
		case *unix.SockaddrInet6:
			local = netip.AddrPortFrom(netip.AddrFrom16(a.Addr), uint16(a.Port)).String()
		}
	})
	return local
}

func (c *connection) state() (echo time.Time, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.echo, c.err
}

// held are the connections of a client: count long-lived ones, and a stream of connections that
// last a few seconds, so that some are young at any time.
type held struct {
	lab   *lab
	ns    string
	to    []netip.AddrPort
	count int
	next  int // next service in to

	// Before an event, connections that a kernel has had in a wrong state for longer than stale are
	// replaced. After a phase with two owners, this state can last as long as the connection.
	replace  bool
	replaced int

	rests atomic.Bool // the connections are idle, to save processor time
	pause chan bool
	stop  chan struct{}
	done  sync.WaitGroup

	mu    sync.Mutex
	conns []*connection // sorted, oldest first
}

const (
	// mature is the age at which a connection must survive a failover. A master buffers new
	// connections for up to 3 s.
	mature      = 3 * time.Second
	stale       = 10 * time.Second
	streamEvery = mature / 30
	streamed    = 40 // more than the number of young connections at any time
)

// hold opens connections from a host to the services in turn, and keeps them open.
func (l *lab) hold(ns string, count int, to ...netip.AddrPort) *held {
	l.t.Helper()
	h := &held{lab: l, ns: ns, to: to, count: count, pause: make(chan bool), stop: make(chan struct{})}
	h.done.Go(h.stream)
	l.t.Cleanup(func() {
		close(h.stop)
		h.done.Wait()
		for _, c := range h.conns {
			_ = c.conn.Close()
		}
	})
	h.awaitMature()
	return h
}

// stream replaces dead connections and continues the stream of short ones, except during a pause.
func (h *held) stream() {
	tick := time.NewTicker(streamEvery)
	defer tick.Stop()
	for {
		select {
		case <-h.stop:
			return
		case pause := <-h.pause:
			for pause {
				select {
				case <-h.stop:
					return
				case pause = <-h.pause:
				}
			}
		case <-tick.C:
			h.renew()
		}
	}
}

func (h *held) renew() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.conns = slices.DeleteFunc(h.conns, func(c *connection) bool {
		_, err := c.state()
		return err != nil
	})
	for range 1 + min(20, max(0, h.count-len(h.conns))) {
		c := &connection{to: h.to[h.next%len(h.to)], rests: &h.rests, opened: time.Now()}
		h.next++
		var err error
		if c.conn, err = connect(h.ns, c.to); err != nil {
			continue // the VIP has no owner
		}
		h.conns = append(h.conns, c)
		go c.run()
	}
	if len(h.conns) > h.count+streamed {
		_ = h.conns[h.count].conn.Close()
		h.conns = slices.Delete(h.conns, h.count, h.count+1)
	}
}

// awaitMature waits until the required number of connections is alive and mature, and every
// director's kernel knows them.
func (h *held) awaitMature() {
	h.lab.t.Helper()
	began := time.Now()
	h.lab.await("held connections that every kernel knows", func() error {
		var alive []*connection // connections to different services may have the same client port
		h.mu.Lock()
		for _, c := range h.conns[:min(h.count, len(h.conns))] { // short connections are not counted
			if echo, err := c.state(); err == nil && !echo.IsZero() && time.Since(c.opened) > mature {
				alive = append(alive, c)
			}
		}
		h.mu.Unlock()
		if len(alive) < h.count {
			return fmt.Errorf("%d are alive", len(alive))
		}
		var strange error
		for _, n := range h.lab.nodes {
			states := map[string]string{}
			for range 2 { // a list leaves out some connections while others end
				for line := range strings.Lines(n.ipvsadm("-Lnc")) {
					if f := strings.Fields(line); len(f) > 3 {
						states[f[3]] = f[2]
					}
				}
			}
			alive = slices.DeleteFunc(alive, func(c *connection) (replaced bool) {
				if states[c.from] == "ESTABLISHED" {
					return false
				}
				strange = fmt.Errorf("%s knows the one from %s as %q", n.name, c.from, states[c.from])
				if replaced = h.replace && time.Since(began) > stale; replaced {
					_ = c.conn.Close()
					h.replaced++
				}
				return replaced
			})
		}
		return strange
	})
}

// survey counts the connections that have survived.
type survey struct {
	old, oldAlive     int
	young, youngAlive int      // lost connections that were younger than mature
	deaths            []string // lost connections that were mature
}

func (s *survey) add(o survey) {
	s.old, s.oldAlive = s.old+o.old, s.oldAlive+o.oldAlive
	s.young, s.youngAlive = s.young+o.young, s.youngAlive+o.youngAlive
	s.deaths = append(s.deaths, o.deaths...)
}

func (s survey) String() string {
	return fmt.Sprintf("%d of %d alive, and %d of %d younger than %v", s.oldAlive, s.old, s.youngAlive, s.young, mature)
}

// survey waits until each connection has had an echo after the given time, or is dead. Ages are
// relative to struck. The stream must have been paused since then.
func (h *held) survey(struck, after time.Time) survey {
	h.lab.t.Helper()
	var s survey
	h.lab.await("fate of each held connection", func() error {
		s = survey{}
		for _, c := range h.conns {
			echo, err := c.state()
			alive := 0
			switch {
			case err == nil && echo.Before(after):
				return fmt.Errorf("%s: last echo %v ago", c.to, time.Since(echo))
			case err == nil:
				alive = 1
			}
			age := struck.Sub(c.opened)
			if age < mature {
				s.young, s.youngAlive = s.young+1, s.youngAlive+alive
				continue
			}
			s.old, s.oldAlive = s.old+1, s.oldAlive+alive
			if err != nil {
				s.deaths = append(s.deaths, fmt.Sprintf("%s, %v old: %v", c.to, age.Round(time.Millisecond), err))
			}
		}
		return nil
	})
	return s
}
