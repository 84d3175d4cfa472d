package conns

import (
	"cmp"
	"context"
	"hash/maphash"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// An original is a template in a toldList.
type original struct {
	record
	server     uint64
	began, end int64 // seconds since boot
}

// A look is one pass of a Renewer over the templates.
type look struct {
	*owners
	site              func(*Connection) Site
	last, copied      map[choice]lifetime
	now, pause, slack int64 // seconds
	// previous is the now of the last look that has read the table, or 0.
	previous int64

	// read fills these.
	templates snapshot
	copies    bool // a tally has some
	tallies   map[choice]tally
	listed    map[uint64]bool     // the owners' connections, by the hash of their identity
	originals map[uint64]original // by choice.client

	// decide fills these.
	next      map[choice]lifetime
	renewals  snapshot
	replacing bool // an outdated template is about to expire, and no comparison will add the right one
}

// read reads this kernel's table, and the lists of the owners.
func (l *look) read(ctx context.Context, table Reader, lists []toldList) error {
	l.tallies = make(map[choice]tally, len(l.last))
	l.listed = map[uint64]bool{}
	l.originals = map[uint64]original{}
	for _, list := range lists {
		if err := l.readList(list); err != nil {
			return err
		}
	}
	return table.Each(ctx, func(c *Connection) error {
		if c.Flags&Template != 0 {
			l.templates.add(c)
		} else {
			l.count(c)
		}
		return checkSize(len(l.templates.records))
	})
}

// count adds a connection to the tally of its choice, if it has one.
func (l *look) count(c *Connection) {
	chosen, s := l.choiceOf(c)
	if s == nil {
		return
	}
	t := l.tallies[chosen]
	t.left = max(t.left, c.Left)
	t.unlisted = t.unlisted || !l.listed[maphash.Comparable(seed, c.identity())]
	if c.Local {
		t.local++
	} else {
		t.copies++
		l.copies = true
	}
	l.tallies[chosen] = t
}

func (l *look) readList(list toldList) error {
	var c Connection
	return list.each(func(_ int, r record) error {
		c = r.connection()
		switch chosen, s := l.choiceOf(&c); {
		case s == nil:
		case !r.template():
			l.listed[maphash.Comparable(seed, c.identity())] = true
		case list.site(&c) == Elsewhere: // a director that knows no owner lists its copies, even to the owner
			l.originals[chosen.client] = original{r, chosen.server, list.began, list.ended + int64(r.left()) + 1}
		}
		return nil
	})
}

// decide finds the lifetime of each template, and the records for the kernel.
func (l *look) decide() error {
	l.next = make(map[choice]lifetime, len(l.last))
	var c Connection
	var buffer record
	consider := func(r record, left int64) {
		c = r.connection()
		chosen, service := l.choiceOf(&c)
		if _, repeated := l.next[chosen]; service == nil || repeated {
			return
		}
		s := sighting{
			tally: l.tallies[chosen], now: l.now, pause: l.pause, slack: l.slack, timer: l.now + left,
			timeout: int64(service.Persistence.Timeout), onePacket: service.Flags&ipvs.OnePacket != 0, elsewhere: l.site(&c) == Elsewhere,
		}
		s.watched = !s.onePacket && l.now-l.previous <= l.shortestStay()+rounding
		o, listed := l.originals[chosen.client]
		delete(l.originals, chosen.client)
		if listed && o.server == chosen.server {
			s.original, s.unused = o.end, l.unused(s, o, int64(r.timeout()))
		} else if listed && left <= 1 { // see endOutdated
			l.replacing = l.replacing || !s.elsewhere
			return
		}
		last := l.last[chosen]
		if copied := l.copied[chosen]; copied.describes(s.timer, s.slack) {
			copied.held, copied.local = last.held, last.local
			last = copied
		}
		next, timeout := last.after(s)
		if _, had := l.last[chosen]; had || next != (lifetime{}) {
			l.next[chosen] = next
		}
		if timeout != 0 {
			buffer = r.withTimeout(buffer, uint32(timeout))
			l.renewals.addRecord(buffer)
		}
	}
	if err := l.templates.each(func(_ int, r record) error { consider(r, int64(r.left())); return nil }); err != nil {
		return err
	}
	// A comparison leaves out a template that is about to expire, and a takeover can interrupt the replacement of one.
	for client, o := range l.originals {
		c = o.connection()
		if inherited := o.end > l.now && l.site(&c) == Here; inherited || l.tallies[choice{client, o.server}].copies > 0 {
			consider(o.record, 0)
		}
	}
	return nil
}

// carryOver completes next with what the last look knew. sent means that the kernel has got the renewals.
func (l *look) carryOver(sent bool) {
	for chosen, copied := range l.copied { // the kernel may have got these just after the read
		if _, seen := l.next[chosen]; !seen {
			l.next[chosen] = copied
		}
	}
	for chosen, last := range l.last {
		switch next, seen := l.next[chosen]; {
		case !seen && !last.skipped && last.set > l.now: // the list in /proc skips entries
			last.skipped = true
			l.next[chosen] = last
		case next == lifetime{}:
			delete(l.next, chosen)
		}
	}
	if sent {
		return
	}
	for chosen, next := range l.next {
		next.cut = l.last[chosen].cut
		l.next[chosen] = next
	}
}

// unused reports whether a client is sure to have opened no connection since the list with o began. timeout is that with
// which this kernel last started the template's timer.
func (l *look) unused(s sighting, o original, timeout int64) bool {
	if started := s.timer - timeout; started+refresh+s.slack < o.began {
		return true
	}
	// Packets of old connections restart a copy's timer too. A new connection shows for as long as its entry must stay.
	return !s.unlisted && !s.onePacket && s.now-o.began < l.shortestStay()
}

// shortestStay returns the seconds for which the kernel keeps any connection.
func (l *look) shortestStay() int64 {
	set := l.table.Timeouts()
	return int64(min(cmp.Or(set.TCP, resetTimeout), cmp.Or(set.TCPFin, resetTimeout), cmp.Or(set.UDP, resetTimeout), resetTimeout))
}
