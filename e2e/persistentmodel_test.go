package e2e_test

import (
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// This file says what one director that never fails does with a persistent client. Each new connection restarts the
// timer of the client's template. If that fires while the kernel has an entry of such a connection, even of a closed
// one, the template's period becomes a minute, and the timer starts again.

const (
	stickyFinTimeout = 10 * time.Second // the same as the kernel's fixed timeout after a reset
	stickyUDPTimeout = 30 * time.Second

	templateGrace = time.Minute
	syncRefresh   = 10 * time.Second // a standby hears of a template at most this often, and so must add that time
	lateTimers    = 10 * time.Second // an entry's timer and then its template's may each be late by an eighth
)

// A stickyService is a persistent service on the VIP of one family.
type stickyService struct {
	key       string
	family    int
	ports     []uint16
	protocols []string
	mask      string // the key of persistence that makes a network count as one client
	forward   string // droute, masq or snat

	timeout time.Duration
	removes bool // a failed server leaves the kernels
	stay    bool // a drained server keeps its clients
}

// troubled reports whether drains and failures affect the service. With snat, a former owner cannot follow a client to
// another server while older sessions are open, so that service uses the servers' spare addresses.
func (s *stickyService) troubled() bool { return s.forward != "snat" }

func (s *stickyService) admits(to *stickyServer) bool { return !s.troubled() || to.takesNewClients() }

func (s *stickyService) keeps(at *stickyServer) bool { return s.admits(at) || s.stay && !at.failed }

// A stickyClient is an address, or a network, that uses one service.
type stickyClient struct {
	service   *stickyService
	network   netip.Prefix
	addresses []netip.Addr
	eager     bool      // it also connects right after each action
	settles   bool      // it keeps one session, so that nothing else holds its template
	travels   bool      // it once stays away for longer than any template lasts
	next      time.Time // of its next visit
	wronged   bool      // the test has reported a fault, and the model no longer fits

	visits  []*stickyVisit
	current []*stickyVisit // those that certainly belong to its present template
	period  time.Duration  // the shortest that this template may have
}

// A stickyVisit is a connection or a flow.
type stickyVisit struct {
	session
	server *stickyServer
	leave  time.Time // when it is due to be closed
	closed time.Time
	// missed means that an unplugged director has missed its end, and may keep its entry for timeouts.tcp.
	missed bool
}

// entryEnd returns when the kernel forgets the connection. An open one counts as if it were closed now.
func (v *stickyVisit) entryEnd() time.Time {
	last := v.closed
	if last.IsZero() {
		last = time.Now()
	}
	if v.UDP {
		return last.Add(stickyUDPTimeout)
	}
	return last.Add(stickyFinTimeout)
}

// bound returns the server for which the client must have a template now, or nil.
func (c *stickyClient) bound() *stickyServer {
	soon := time.Now().Add(time.Second) // sync messages have whole seconds
	for _, v := range c.current {
		if soon.Before(v.Opened.Add(c.period)) || soon.Before(v.entryEnd()) {
			return v.server
		}
	}
	return nil
}

// mayHave reports whether the client may still have a template for the server with this address.
func (c *stickyClient) mayHave(server netip.Addr) bool {
	return slices.ContainsFunc(c.visits, func(v *stickyVisit) bool {
		recent := time.Since(v.Opened) < c.service.timeout+syncRefresh+lateTimers
		held := time.Since(v.entryEnd()) < templateGrace+lateTimers
		return v.server.has(server) && (recent || held || v.missed)
	})
}

// record adds a new connection. It reports whether only one server was right, and returns an error if it got a wrong one.
func (c *stickyClient) record(v *stickyVisit) (decided bool, err error) {
	want := c.bound()
	decided = want != nil && c.service.keeps(want)
	last := c.lastVisit()
	returned := last != nil && last.server == v.server && c.service.keeps(v.server) && c.mayHave(v.server.spare())
	switch {
	case decided && v.server != want:
		err = fmt.Errorf("has reached %s, want %s", v.server, want)
	case !returned && !c.service.admits(v.server):
		err = fmt.Errorf("has reached %s, which takes no new clients", v.server)
	case !returned:
		c.current = nil
		c.period = c.service.timeout
	case time.Since(last.Opened) >= c.period:
		c.period = min(c.period, templateGrace)
	}
	c.visits = append(c.visits, v)
	c.current = append(c.current, v)
	return decided, err
}

func (c *stickyClient) lastVisit() *stickyVisit {
	if len(c.visits) == 0 {
		return nil
	}
	return c.visits[len(c.visits)-1]
}

// judge returns an error unless the owner may have a template for this server. The zero address stands for no template.
func (c *stickyClient) judge(template netip.Addr) error {
	want := c.bound()
	switch {
	case want != nil && !template.IsValid():
		return fmt.Errorf("has lost its template for %s", want)
	case want != nil && !want.has(template):
		return fmt.Errorf("has a template for %s, want %s", template, want)
	case template.IsValid() && !c.mayHave(template):
		return fmt.Errorf("has an overdue template for %s", template)
	}
	return nil
}
