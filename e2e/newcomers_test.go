package e2e_test

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// newcomers are clients that connect, receive one echo and disconnect. The next one follows after a
// short time, whether or not the last one was served.
type newcomers struct {
	to    []netip.AddrPort
	limit time.Duration // for serving one
	stop  chan struct{}
	done  sync.WaitGroup
	stay  sync.RWMutex // while it is locked, served clients do not disconnect

	mu     sync.Mutex
	served map[netip.AddrPort][]time.Time // start times of served connections
	all    map[netip.AddrPort][]time.Time // start times of all connections
	slow   map[netip.AddrPort][]time.Time // start times of those that took as long as a retransmitted SYN
	failed []unserved
}

// unserved is a connection that got no echo.
type unserved struct {
	came time.Time
	err  error
}

func (u unserved) String() string {
	return fmt.Sprintf("%s: %v", u.came.Format(time.StampMicro), u.err)
}

func (l *lab) newcomers(ns string, every time.Duration, to ...netip.AddrPort) *newcomers {
	return l.newcomersWithin(attemptTime, ns, every, to...)
}

// newcomersWithin returns newcomers that count as served within the given time.
func (l *lab) newcomersWithin(limit time.Duration, ns string, every time.Duration, to ...netip.AddrPort) *newcomers {
	n := &newcomers{to: to, limit: limit, stop: make(chan struct{}), served: map[netip.AddrPort][]time.Time{}, all: map[netip.AddrPort][]time.Time{}}
	n.slow = map[netip.AddrPort][]time.Time{}
	n.done.Go(func() {
		err := netlab.Enter(ns, func() error {
			batch := max(1, 2*time.Millisecond/every) // Go's timers have a resolution of a millisecond
			tick := time.NewTicker(batch * every)
			defer tick.Stop()
			for i := 0; ; {
				select {
				case <-n.stop:
					return nil
				case <-tick.C:
					for range batch {
						n.come(to[i%len(to)])
						i++
					}
				}
			}
		})
		if err != nil {
			l.t.Errorf("newcomers in %s: %v", ns, err)
		}
	})
	l.t.Cleanup(n.close)
	return n
}

func (n *newcomers) close() {
	select {
	case <-n.stop:
		return
	default:
	}
	close(n.stop)
	n.done.Wait()
}

// come opens a connection from the network namespace of the current thread.
func (n *newcomers) come(to netip.AddrPort) {
	came := time.Now()
	note := func(list map[netip.AddrPort][]time.Time) {
		n.mu.Lock()
		defer n.mu.Unlock()
		list[to] = append(list[to], came)
	}
	fail := func(err error) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.failed = append(n.failed, unserved{came, err})
	}
	note(n.all)
	conn := &netlab.Conn{To: to}
	if err := conn.Dial(); err != nil {
		fail(err)
		return
	}
	n.done.Go(func() {
		defer conn.Close()
		if err := conn.Ping(n.limit); err != nil {
			fail(err)
			return
		}
		note(n.served)
		if time.Since(came) >= time.Second {
			note(n.slow)
		}
		n.stay.RLock()
		defer n.stay.RUnlock()
	})
}

// gap returns the longest time between from and to without a served connection, for the service
// with the longest gap. It also returns the longest of the gaps with a failed connection. In the
// other gaps the client itself was late.
func (n *newcomers) gap(from, to time.Time) (longest, inVain time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for service, served := range n.served {
		slices.SortFunc(served, time.Time.Compare)
		for i, came := range served {
			if i == 0 || !came.After(from) || !came.Before(to) {
				continue
			}
			gap := came.Sub(served[i-1])
			longest = max(longest, gap)
			if slices.ContainsFunc(n.all[service], func(t time.Time) bool { return t.After(served[i-1]) && t.Before(came) }) {
				inVain = max(inVain, gap)
			}
		}
	}
	return longest, inVain
}

// unserved returns the connections that were started between from and to and got no echo. The
// newcomers must be closed.
func (n *newcomers) unserved(from, to time.Time) []unserved {
	return slices.DeleteFunc(slices.Clone(n.failed), func(u unserved) bool { return u.came.Before(from) || u.came.After(to) })
}

// awaitServed waits until the latest connections to every service were served, and returns the time
// at which that was true.
func (n *newcomers) awaitServed(l *lab, since time.Time) time.Time {
	l.t.Helper()
	const enough = 5
	l.await("newcomers served", func() error {
		n.mu.Lock()
		defer n.mu.Unlock()
		for _, to := range n.to {
			last := 0
			for _, came := range n.served[to] {
				if came.After(since) {
					last++
				}
			}
			if last < enough {
				return fmt.Errorf("%d of %s", last, to)
			}
		}
		return nil
	})
	return time.Now()
}
