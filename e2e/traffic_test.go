package e2e_test

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

const (
	pingInterval = 100 * time.Millisecond // interval between the pings of a held connection
	restInterval = time.Second            // interval of an idle connection
	deadAfter    = 10 * time.Second       // a connection without an echo for this long is dead
	attemptTime  = 250 * time.Millisecond // time limit for serving a newcomer
)

// A session is a connection that a client holds.
type session = *netlab.Conn

// connect begins to open a TCP connection from a host.
func connect(ns string, to netip.AddrPort) (session, error) {
	conn := &netlab.Conn{To: to}
	return conn, conn.Open(ns)
}

// request opens a connection from the host of the current thread, waits for an echo and closes the connection.
func request(to netip.AddrPort, within time.Duration) error {
	conn := &netlab.Conn{To: to}
	if err := conn.Dial(); err != nil {
		return err
	}
	defer conn.Close()
	return conn.Ping(within)
}

// dead returns the sessions that do not answer, and why.
func dead(sessions []session) ([]session, error) {
	lost, why := netlab.Lost(sessions, patience)
	return lost, errors.Join(why...)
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
	conns []session // sorted, oldest first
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
			c.Close()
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

func (h *held) interval() time.Duration {
	if h.rests.Load() {
		return restInterval
	}
	return pingInterval
}

func (h *held) renew() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.conns = slices.DeleteFunc(h.conns, func(c session) bool { return c.Stats().Err != nil })
	for range 1 + min(20, max(0, h.count-len(h.conns))) {
		c, err := connect(h.ns, h.to[h.next%len(h.to)])
		if h.next++; err != nil {
			continue // the VIP has no owner
		}
		h.conns = append(h.conns, c)
		go c.KeepBusy(h.interval, deadAfter)
	}
	if len(h.conns) > h.count+streamed {
		h.conns[h.count].Close()
		h.conns = slices.Delete(h.conns, h.count, h.count+1)
	}
}

// awaitMature waits until the required number of connections is alive and mature, and every
// director's kernel knows them.
func (h *held) awaitMature() {
	h.lab.t.Helper()
	began := time.Now()
	h.lab.await("held connections that every kernel knows", func() error {
		var alive []session // connections to different services may have the same client port
		h.mu.Lock()
		for _, c := range h.conns[:min(h.count, len(h.conns))] { // short connections are not counted
			if s := c.Stats(); s.Err == nil && s.Answered > 0 && time.Since(c.Opened) > mature {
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
			for _, f := range n.listed() {
				states[f[3]] = f[2]
			}
			alive = slices.DeleteFunc(alive, func(c session) (replaced bool) {
				if states[c.From.String()] == "ESTABLISHED" {
					return false
				}
				strange = fmt.Errorf("%s knows the one from %s as %q", n.name, c.From, states[c.From.String()])
				if replaced = h.replace && time.Since(began) > stale; replaced {
					c.Close()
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
			stats := c.Stats()
			echo, err := stats.Last, stats.Err
			alive := 0
			switch {
			case err == nil && (stats.Answered == 0 || echo.Before(after)):
				return fmt.Errorf("%s: last echo %v ago", c.To, time.Since(echo))
			case err == nil:
				alive = 1
			}
			age := struck.Sub(c.Opened)
			if age < mature {
				s.young, s.youngAlive = s.young+1, s.youngAlive+alive
				continue
			}
			s.old, s.oldAlive = s.old+1, s.oldAlive+alive
			if err != nil {
				s.deaths = append(s.deaths, fmt.Sprintf("%s, %v old: %v", c.To, age.Round(time.Millisecond), err))
			}
		}
		return nil
	})
	return s
}
