package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

const (
	clientsPerService = 6
	stickyBeat        = 4 * time.Second // clients act seldom and together, because traffic keeps the agents awake
)

func (r *stickyRun) addClients(s *stickyService) {
	for i := range clientsPerService {
		first := r.addClientAddress(s.family, len(r.clients), 1)
		c := &stickyClient{service: s, network: netip.PrefixFrom(first, first.BitLen()), addresses: []netip.Addr{first}}
		c.eager = i < 2
		c.settles = i == 2
		c.travels = i >= 4
		if s.mask != "" {
			c.network = netip.PrefixFrom(first, []int{24, 64}[s.family]).Masked()
			c.addresses = append(c.addresses, r.addClientAddress(s.family, len(r.clients), 2))
		}
		r.clients = append(r.clients, c)
	}
}

func untilBeat(every time.Duration) time.Duration {
	return time.Until(time.Now().Add(every).Truncate(every))
}

// live lets the clients come and go for a time.
func (r *stickyRun) live(span time.Duration) {
	for end := time.Now().Add(span); ; time.Sleep(min(untilBeat(stickyBeat), time.Until(end))) {
		r.checkTemplates()
		for _, c := range r.clients {
			r.leave(c, func(v *stickyVisit) bool { return !c.settles && time.Now().After(v.leave) })
			if c.wantsToConnect() {
				r.visit(c)
				c.next = time.Now().Add(drawSeconds(r.habits, 6, 25, 70, 130, 200))
			}
		}
		if !time.Now().Before(end) {
			return
		}
	}
}

func (c *stickyClient) wantsToConnect() bool {
	if c.settles {
		return len(c.openVisits()) == 0
	}
	return time.Now().After(c.next)
}

// visit opens a short, an idle or a busy session, and checks its server.
func (r *stickyRun) visit(c *stickyClient) {
	s := c.service
	r.opened++
	v := &stickyVisit{session: &netlab.Conn{
		From:     netip.AddrPortFrom(drawOne(r.habits, c.addresses...), uint16(10_000+r.opened)), // a used port might find its old entry
		To:       netip.AddrPortFrom(natAddress(s.family, 100), drawOne(r.habits, s.ports...)),
		UDP:      drawOne(r.habits, s.protocols...) == "udp",
		Graceful: s.forward == "droute", // with NAT, the entry would stay for two minutes
		Pinned:   true,
	}}
	v.Lossy = v.UDP
	must(r.t, v.Open(r.client))
	r.t.Cleanup(v.Close)
	if err := v.answers(); err != nil {
		r.blame(c, fmt.Errorf("is not served: %s: %w", v, err))
		r.t.FailNow()
	}
	v.server = r.servers[slices.IndexFunc(r.servers, func(s *stickyServer) bool { return s.checked.ns == v.Far().Server })]
	if last := c.lastVisit(); last != nil && last.server != v.server {
		r.lastChange = time.Now()
		r.changes++
	}
	decided, err := c.record(v)
	r.blame(c, err)
	if decided {
		r.decided++
	}

	staysLong := c.settles || r.habits.IntN(2+4*len(c.openVisits())) == 0
	if !staysLong {
		r.leave(c, func(other *stickyVisit) bool { return other == v })
		return
	}
	v.leave = time.Now().Add(drawSeconds(r.habits, 20, 100, 250))
	if v.UDP || r.habits.IntN(2) == 0 {
		r.busy.Store(v, true)
	}
}

// chatter sends on all busy sessions at every interval. An error stays in the session, where leave finds it.
func (r *stickyRun) chatter(ctx context.Context, every time.Duration) {
	for ; ctx.Err() == nil; time.Sleep(untilBeat(every)) {
		for v := range r.busy.Range {
			_ = v.(*stickyVisit).Send(deadAfter)
		}
	}
}

// answers waits for an echo. It repeats a datagram once, as a program would.
func (v *stickyVisit) answers() error {
	if v.UDP {
		if err := v.Ping(time.Second); !errors.Is(err, netlab.ErrNoAnswer) {
			return err
		}
	}
	return v.Ping(deadAfter)
}

func (c *stickyClient) openVisits() []*stickyVisit {
	return slices.DeleteFunc(slices.Clone(c.visits), func(v *stickyVisit) bool { return !v.closed.IsZero() })
}

func everyVisit(*stickyVisit) bool { return true }

// leave closes the sessions that are due. They must have worked until now, and the others must not have ended.
func (r *stickyRun) leave(c *stickyClient, due func(*stickyVisit) bool) {
	for _, v := range c.openVisits() {
		if v.Stats().Err == nil && !due(v) {
			continue
		}
		r.busy.Delete(v)
		if err := v.answers(); err != nil {
			r.blame(c, fmt.Errorf("has a broken session: %s: %w", v, err))
		}
		v.closed = time.Now()
		v.missed = !v.UDP && v.Opened.Before(r.unpluggedAt)
		v.Close()
	}
}

// checkTemplates looks into the owners' kernels, because a client without a template may get its server by luck.
func (r *stickyRun) checkTemplates() {
	owners := []*node{r.holder(0), r.holder(1)}
	lists := map[*node]string{}
	for family, owner := range owners {
		if lists[owner] == "" {
			lists[owner] = owner.connectionList()
		}
		templates := templatesIn(lists[owner])
		for _, c := range r.clients {
			if c.service.family != family || c.wronged {
				continue
			}
			template, listed := templates[c.network.Addr()]
			if !listed && c.bound() != nil { // one list is no proof of absence
				template = templatesIn(owner.connectionListIn(2048))[c.network.Addr()]
			}
			if err := c.judge(template); err != nil {
				r.t.Errorf("%s", r.describe(c, fmt.Errorf("%w on %s", err, owner.name)))
				r.visit(c) // shows what that means for the client
				c.wronged = true
			}
		}
	}
}

// blame fails the test if err is the first fault of a client. The other clients go on, and may find other faults.
func (r *stickyRun) blame(c *stickyClient, err error) {
	if err == nil || c.wronged {
		return
	}
	c.wronged = true
	r.t.Error(r.describe(c, err))
}

// describe adds the client's sessions and its entries in all kernels to a fault.
func (r *stickyRun) describe(c *stickyClient, fault error) string {
	text := fmt.Sprintf("%s: %s of %s (%v) %v\n", r.clock(time.Now()), c.network, c.service.key, c.service.timeout, fault)
	for i, v := range c.visits {
		if v.closed.IsZero() {
			text += fmt.Sprintf("%s: %s on %s, open\n", r.clock(v.Opened), v, v.server)
		} else if i >= len(c.visits)-5 {
			text += fmt.Sprintf("%s: %s on %s, until %s\n", r.clock(v.Opened), v, v.server, r.clock(v.closed))
		}
	}
	for _, n := range r.nodes {
		text += n.entriesFrom(c.network)
	}
	return text
}
