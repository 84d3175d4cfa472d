package random

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// A call is a TCP session or a UDP flow to the farm. A flow never pauses. A session speaks only while the VIP is served,
// because TCP would back off for minutes after an outage.
type call struct {
	*lab.Conn
	protocol string
	home     *seat
	// spared means that nothing has happened that may take it from its home.
	spared bool
}

// callers are the clients of the farm.
type callers struct {
	calls  []*call
	dialed int
	// informed has the boot in which each director has learned the calls.
	informed map[*host]int
	// unfit has the directors that were lost, or had a fault, at some time since then. Their successor passes no gate.
	unfit map[*host]bool
	// owners is how much of the VIP's history exposeCalls has seen.
	owners int
}

const (
	callsPerSeat = 2
	flowInterval = 250 * time.Millisecond
)

func anyCall(*call) bool { return true }

func (c *callers) hangUp(test func(*call) bool) {
	c.calls = slices.DeleteFunc(c.calls, func(one *call) bool {
		ends := test(one)
		if ends {
			one.Close()
		}
		return ends
	})
}

// seatOf returns where a call has last arrived.
func (f *farm) seatOf(c *call) *seat {
	host := c.Far().Server
	return f.seats[slices.IndexFunc(f.seats, func(s *seat) bool { return s.protocol == c.protocol && s.program.Host == host })]
}

// dialFarm returns a call that has got its first answer.
func (r *run) dialFarm(protocol string) (*call, error) {
	f := &r.farm
	f.dialed++
	udp := protocol == "udp"
	c := &call{protocol: protocol, Conn: &lab.Conn{
		To: netip.MustParseAddrPort(fmt.Sprint(f.vip, ":", f.ports[f.dialed/farmSize%len(f.ports)])),
		// A port that the directors still remember would lead to its former server.
		From: netip.MustParseAddrPort(fmt.Sprint(frontAddress(clientNumber), ":", 2000+f.dialed%30000)),
		UDP:  udp, Lossy: udp, Roams: udp, Pinned: true,
	}}
	err := c.Open(r.client)
	if err == nil {
		err = c.Ping(connectTime)
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("a new client, %s: %w", c, err)
	}
	c.home = f.seatOf(c)
	return c, nil
}

func (c *call) keepSending() {
	for c.Stats().Err == nil {
		_ = c.Send(flowInterval) // the rule judges the answers
		time.Sleep(flowInterval)
	}
}

// renewCalls gives each serving seat of an intact cluster its calls, and spares them once all directors know them.
func renewCalls(r *run) {
	f := &r.farm
	if !r.intact() || !r.mustServe() {
		return
	}
	f.lagging = false
	for _, at := range f.seats {
		if at.serving() {
			at.suspected, at.unbroken, at.unheard = time.Time{}, time.Time{}, time.Time{}
		}
	}
	f.sortCalls()
	for _, at := range f.seats {
		r.addCalls(at)
	}
	var conns []*lab.Conn
	for _, c := range f.calls {
		if c.home.serving() {
			c.spared = true
			conns = append(conns, c.Conn)
		}
	}
	f.informed, f.unfit = map[*host]int{}, map[*host]bool{}
	for _, h := range r.where((*host).director) {
		r.await(h.name+" knows the farm's clients", 300*time.Millisecond, func() bool { return r.synced(h, conns) })
		f.informed[h] = h.boots
	}
	f.owners = len(r.history(f.vip))
}

// sortCalls gives the flows that have moved their new home, and ends those calls that a seat has too many.
func (f *farm) sortCalls() {
	count := map[*seat]int{}
	f.hangUp(func(c *call) bool {
		if at := f.seatOf(c); at != c.home && !c.spared {
			f.tally["moved-flows"]++
			c.home = at
		}
		if c.spared && !c.home.serving() {
			f.tally["spared-"+c.protocol]++
		}
		count[c.home]++
		return count[c.home] > 2*callsPerSeat
	})
}

func (r *run) addCalls(at *seat) {
	f := &r.farm
	missing := callsPerSeat
	for _, c := range f.calls {
		if c.home == at {
			missing--
		}
	}
	if missing <= 0 || !at.serving() {
		return
	}
	r.await(fmt.Sprint("new clients reach ", at), 10*time.Millisecond, func() bool {
		c, err := r.dialFarm(at.protocol)
		if err != nil {
			return false
		}
		if c.home != at {
			c.Close()
			return false
		}
		if c.UDP {
			go c.keepSending()
		}
		f.calls = append(f.calls, c)
		missing--
		return missing == 0
	})
}

// noteUnfit must precede each repair.
func (r *run) noteUnfit() {
	if r.farm.unfit == nil { // no calls yet
		return
	}

	shaken := !r.connected() || r.unwell || r.trouble != "" || r.watch.stopped()
	for _, h := range r.where((*host).director) {
		r.farm.unfit[h] = r.farm.unfit[h] || shaken || r.faulty(h) || !r.able(h) || !r.quorate(h)
	}
}

// exposeCalls stops sparing the calls that may have lost their server by now. It must precede each change of the model
// that brings a server back. seen are owners that the history may not have yet.
func (r *run) exposeCalls(seen ...*host) {
	f := &r.farm
	history := r.history(f.vip)
	owners := slices.Concat(history[max(0, f.owners-1):], seen)
	f.owners = len(history)
	if r.contactLost() { // the history has only single owners
		owners = append(owners, r.where((*host).running)...)
	}

	// A director that has booted may be the last resort before it can learn the calls. In a planned move, it must learn them.
	r.noteUnfit()
	forgotten := false
	for i, h := range owners {
		switch planned := i > 0 && f.unfit != nil && !f.unfit[owners[i-1]]; {
		case f.informed[h] == h.boots:
		case planned && !forgotten:
			f.informed[h] = h.boots
		default:
			forgotten = true
		}
	}

	for _, c := range f.calls {
		c.spared = c.spared && !forgotten && !f.mayBeOut(c.home)
	}
	f.hangUp(func(c *call) bool { return forgotten && !c.UDP })
}

// farmOwner returns the only director that serves the client at the farm's VIP, or nil.
func (r *run) farmOwner(v *view) *host {
	answer, owners := v.answer, v.owners
	if vip := r.farm.vip; vip != mainVIP {
		answer, owners = v.answers[vip], v.ownersOf[vip]
	}
	if answer == "" || len(owners) > 1 {
		return nil
	}
	return r.named([]string{answer})[0]
}

func farmServes(r *run, v *view) error {
	f := &r.farm
	r.exposeCalls()
	owner := r.farmOwner(v)
	if owner == nil || !owner.answers() {
		return nil
	}
	r.exposeCalls(owner)
	current := r.commits(owner)
	var errs []error
	for _, c := range slices.Clone(f.calls) {
		if c.UDP {
			errs = append(errs, r.judgeFlow(c, current))
		} else {
			errs = append(errs, r.judgeSession(c, current))
		}
	}
	if err := errors.Join(errs...); err != nil || !current {
		return err
	}
	return errors.Join(r.judgeNewClients("tcp"), r.judgeNewClients("udp"))
}

// judgeFlow and judgeSession expect the effects of commands and timers only if the owner's table must be current.
func (r *run) judgeFlow(c *call, current bool) error {
	at, stats := r.farm.seatOf(c), c.Stats()
	if at != c.home {
		r.mustBeExposed(c, "has moved to "+at.address)
	}
	switch {
	case stats.Err != nil:
		r.fail("%s has ended: %v", c, stats.Err)
	case time.Since(stats.Last) > answerTime:
		return fmt.Errorf("%s has lost every datagram since %s; its last server: %s", c, stamp(stats.Last), at)
	case current && at.mustBeOut():
		return fmt.Errorf("%s stays with %s", c, at)
	}
	return nil
}

func (r *run) judgeSession(c *call, current bool) error {
	// A message to a host without a cable would make TCP back off.
	if !c.home.silenced.IsZero() && (!current || !c.home.mustBeOut()) {
		return nil
	}

	switch err := c.Ping(answerTime); {
	case errors.Is(err, lab.ErrNoAnswer):
		return fmt.Errorf("%s hangs; its server: %s\n%s", c, c.home, r.entriesOf(c))
	case err != nil:
		r.mustBeExposed(c, fmt.Sprintf("has broken (%v)", err))
		r.farm.tally["broken-sessions"]++
		r.farm.hangUp(func(o *call) bool { return o == c })
	case current && c.home.mustBeOut():
		return fmt.Errorf("%s stays with %s", c, c.home)
	}
	return nil
}

// entriesOf returns what IPVS and conntrack know of a call on each running host.
func (r *run) entriesOf(c *call) string {
	marks := map[string]string{
		"ip_vs_conn":   fmt.Sprintf("%X %04X", c.From.Addr().AsSlice(), c.From.Port()),
		"nf_conntrack": fmt.Sprintf(" sport=%d ", c.From.Port()),
	}

	var text strings.Builder
	for _, h := range r.where((*host).running) {
		for file, mark := range marks {
			for line := range strings.Lines(kernelTable(h, file)) {
				if strings.Contains(line, mark) {
					fmt.Fprintf(&text, "%s, %s: %s", h.name, file, line)
				}
			}
		}
	}
	return text.String()
}

// mustBeExposed fails at once if a call that has lost its server had to be spared.
func (r *run) mustBeExposed(c *call, what string) {
	if r.exposeCalls(); c.spared {
		r.fail("%s %s, but had to stay with %s", c, what, c.home)
	}
}

// judgeNewClients goes once round the scheduler, which must lead to all serving seats and to no other.
func (r *run) judgeNewClients(protocol string) error {
	reached := map[*seat]bool{}
	for range farmSize {
		c, err := r.dialFarm(protocol)
		if err != nil {
			return err
		}
		c.Close()
		reached[c.home] = true
	}
	for _, at := range r.farm.seats {
		if at.protocol == protocol && !at.unsure && reached[at] != at.serving() {
			return fmt.Errorf("new clients reach %s: %t", at, reached[at])
		}
	}
	return nil
}
