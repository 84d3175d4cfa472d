// Package rule decides from a sample of TCP connections whether the clients of one port are served. It does no I/O and
// reads no clock.
//
// A failed connection alone says little, because scans, floods and banned clients fail too, and an alarm for a healthy
// site is worse than a miss. weigh.go says what each connection is worth, and proof.go when they make an alarm. All
// other failures are only counted, or make a note.
package rule

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

const (
	// Patience is how long a connection may take to be answered. It covers the SYNs of the seconds 0, 1 and 3.
	Patience = 4 * time.Second
	// ReplyPatience is how long a request may wait for the first bytes of its reply.
	ReplyPatience = 10 * time.Second
	// Lapse is how long a verdict stands without a further connection.
	Lapse = 10 * time.Minute

	// span is the least time from the first to the last failure of a verdict. A failover or a restart takes less.
	span = 10 * time.Second
	// enough is the least number of failures for a note or a verdict, unless the host shows the cause.
	enough = 5

	maxClients  = 16
	maxBans     = 32
	maxExamined = 32
	// maxResults covers 16 s of a port whose regulars and newcomers both use up their budgets.
	maxResults = 128
)

// A Port has all that is known of one address and port. The zero value knows nothing.
type Port struct {
	// Lasting means that something always waits for clients there. The data ports of FTP are closed between transfers.
	Lasting bool

	// clients has those that were served last, the newest at the end.
	clients []Client
	// bans has those that were turned away on purpose, since their own last success.
	bans     []ClientID
	habits   habits
	arrivals arrivals

	// results is sorted by time.
	results            []result
	completed, replied time.Time
	direct             bool
	// closedSince and closedUntil are the first and the last of the showings in a row that were Closed.
	closedSince, closedUntil time.Time

	// excused is the time before which failures have a cause that has ended.
	excused time.Time
	// retired is the time before which no connection counts. With deleted, the port's service has left the table.
	retired time.Time
	deleted bool

	// proven is the verdict that has a proof, or zero.
	proven Verdict
	ending Ending
}

// A Client is one that has been served.
type Client struct {
	ID       ClientID `json:"id"`
	Standing Standing `json:"standing"`
	// asked means that it has sent data.
	asked bool
}

// A result is a sample with what the port knows about it.
type result struct {
	Sample
	blind time.Duration
	// regular means that the address had been served before. The others are newcomers.
	regular bool
	// examined means that a Showing has had the address.
	examined, named bool
	weight          weight
}

// Retired returns a port that knows nothing, and learns nothing from the connections until that time. With deleted, the
// clients that still come make a note.
func Retired(until time.Time, deleted bool) *Port { return &Port{retired: until, deleted: deleted} }

// Excuse withdraws the verdict, because the cause of the failures has ended at that time. A new one needs a new proof.
func (p *Port) Excuse(until time.Time) {
	p.excused = until
	p.proven = Verdict{}
}

// Step takes the next observation.
func (p *Port) Step(o Observation) {
	// A port without trouble gets no steps between its samples, so its failures may be days old.
	p.expire(o.Now)
	p.direct = o.Direct

	// The oldest success dates the end of an outage.
	slices.SortStableFunc(o.Samples, func(a, b Sample) int { return a.At.Compare(b.At) })
	failedNewcomers := 0
	for _, s := range o.Samples {
		r := result{Sample: s, blind: o.Blind, regular: p.isRegular(s)}
		if p.add(r) && s.Outcome >= Lost && !r.regular && (s.Outcome != Lost || s.Repeated) {
			failedNewcomers++
		}
	}
	p.complete(o.Completed)
	p.reply(o.Replied)

	welcomed := o.NewlyCompleted
	if p.givesReplies() {
		welcomed = o.NewlyReplied
	}
	p.arrivals.add(o, welcomed, failedNewcomers)

	p.weighAll(o.Now)
	p.judge(o.Now)
}

// add learns from a result, and reports whether it is a new one.
func (p *Port) add(r result) bool {
	// The later SYNs of a connection are sampled again.
	isSame := func(o result) bool { return o.Flow == r.Flow }
	if r.Outcome == Lost && slices.ContainsFunc(p.results, isSame) || r.At.Before(p.retired) {
		return false
	}
	if r.Late {
		p.results = slices.DeleteFunc(p.results, isSame)
	}

	if r.Outcome != Lost {
		p.complete(r.At)
	}
	switch r.weight = p.weigh(r, r.Answer); {
	case r.weight == served:
		p.serve(r)
	case r.Outcome == Connected && r.Asked:
		// The port may be one that never replies, except to an odd request.
		p.remember(Client{r.Client, max(p.standing(r.Sample), Known), true})
	case r.Outcome >= Lost && p.proven.State != Idle:
		p.proven.Failed++
		p.proven.Sampled++
	}

	i, _ := slices.BinarySearchFunc(p.results, r.At, func(o result, at time.Time) int { return o.At.Compare(at) })
	p.results = slices.Insert(p.results, i, r)
	if r.regular && r.Outcome >= Lost && isSingledOut(p.results[:i+1]) {
		p.ban(r.Client)
	}

	// A flood of newcomers must not displace the regulars, nor the reverse.
	if len(p.results) > maxResults {
		regulars := 2*count(p.results, isRegular) > maxResults
		oldest := slices.IndexFunc(p.results, func(o result) bool { return o.regular == regulars })
		p.results = slices.Delete(p.results, oldest, oldest+1)
	}
	return true
}

func (p *Port) serve(r result) {
	standing := max(p.standing(r.Sample), Known)
	if r.Outcome == Replied || r.Answer == Finished {
		standing = HadReplies
		p.reply(r.At)
	}

	p.remember(Client{r.Client, standing, r.Asked})
	p.habits.learn(r, p.results)
	p.bans = slices.DeleteFunc(p.bans, func(c ClientID) bool { return c == r.Client })
	p.deleted = false
}

func (p *Port) remember(c Client) {
	p.clients = slices.DeleteFunc(p.clients, func(o Client) bool { return o.ID == c.ID })
	p.clients = appendLast(p.clients, c, maxClients)
}

func (p *Port) ban(c ClientID) {
	if !slices.Contains(p.bans, c) {
		p.bans = appendLast(p.bans, c, maxBans)
	}
}

// standing also asks the port's own list, because the clients of a busier port can displace those in the kernel's.
// The kernel's still has those of a port that was retired.
func (p *Port) standing(s Sample) Standing {
	if len(p.clients) == 0 {
		return Stranger
	}
	if i := slices.IndexFunc(p.clients, func(c Client) bool { return c.ID == s.Client }); i >= 0 {
		return max(s.Standing, p.clients[i].Standing)
	}
	return s.Standing
}

// isRegular takes a handshake for service only where clients get no more than that, because scans complete them too.
func (p *Port) isRegular(s Sample) bool {
	standing := p.standing(s)
	return standing == HadReplies || standing == Known && !p.givesReplies()
}

// givesReplies leaves out the clients that only connect, such as scans and monitors.
func (p *Port) givesReplies() bool {
	replied := count(p.clients, func(c Client) bool { return c.Standing == HadReplies })
	unreplied := count(p.clients, func(c Client) bool { return c.Standing != HadReplies && c.asked })
	return replied > 0 && 2*replied >= unreplied
}

func (p *Port) complete(at time.Time) {
	if !at.After(p.completed) || at.Before(p.retired) {
		return
	}
	p.completed = at
	if p.proven.State == NoAnswer && at.After(p.proven.Last) {
		p.end(at)
	}
}

func (p *Port) reply(at time.Time) {
	if !at.After(p.replied) || at.Before(p.retired) {
		return
	}
	p.replied = at
	p.closedSince = time.Time{}
	if p.proven.State != Idle && p.proven.State != Partly && at.After(p.proven.Last) {
		p.end(at)
	}
}

// end ends the verdict. Its failures stay, because the success may be a monitor's.
func (p *Port) end(at time.Time) {
	if p.proven.State.IsOutage() {
		p.ending = Ending{At: at, Failed: p.proven.Last}
	}
	p.proven = Verdict{}
	p.arrivals.dropFailures()
}

func (p *Port) expire(now time.Time) {
	p.results = slices.DeleteFunc(p.results, func(r result) bool { return now.Sub(r.At) > Lapse })
	if now.Sub(p.closedUntil) > window {
		p.closedSince = time.Time{}
	}

	if last := p.proven.Last; p.proven.State != Idle && now.Sub(last) > Lapse {
		if p.proven.State.IsOutage() {
			p.ending = Ending{At: last, Lapsed: now, Failed: last}
		}
		p.proven = Verdict{}
	}
}

// Question reports whether the port needs a Showing, and returns the failing addresses that none has had yet.
func (p *Port) Question(now time.Time) (failing []netip.Addr, asks bool) {
	doubts := p.doubts(now)
	for _, r := range slices.Backward(doubts) {
		if !r.examined && len(failing) < maxExamined && !slices.Contains(failing, r.Address) {
			failing = append(failing, r.Address)
		}
	}
	return failing, len(doubts) > 0 || p.proven.State.IsOutage()
}

// Show takes the host's word. The next Step uses it.
func (p *Port) Show(s Showing, now time.Time) {
	for i := range p.results {
		r := &p.results[i]
		if r.Outcome < Lost || r.examined || !slices.Contains(s.Examined, r.Address) {
			continue
		}
		r.examined = true
		if r.named = slices.Contains(s.Named, r.Address); r.named && r.regular {
			p.ban(r.Client)
		}
	}

	if s.Closed {
		p.closedSince = cmp.Or(p.closedSince, now)
		p.closedUntil = now
		return
	}

	// The next client of a quiet port may come much later.
	if p.staysClosed() {
		p.end(now)
		p.excused = now
	}
	p.closedSince = time.Time{}
}

// staysClosed reports whether the host has shown that for longer than a restart takes.
func (p *Port) staysClosed() bool {
	return !p.closedSince.IsZero() && p.closedUntil.Sub(p.closedSince) >= span
}

func isRegular(r result) bool { return r.regular }

func count[T any](list []T, test func(T) bool) (n int) {
	for _, element := range list {
		if test(element) {
			n++
		}
	}
	return n
}

func filter(list []result, test func(result) bool) (passed []result) {
	for i, r := range list {
		if !test(r) {
			continue
		}
		if passed == nil {
			passed = make([]result, 0, len(list)-i)
		}
		passed = append(passed, r)
	}
	return passed
}

// appendLast appends to a list that keeps only its last elements.
func appendLast[T any](list []T, element T, limit int) []T {
	if len(list) >= limit {
		list = slices.Delete(list, 0, len(list)-limit+1)
	}
	return append(list, element)
}
