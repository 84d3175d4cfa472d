package loan

import "slices"

// Raft for two voters, with the transport of package cluster.

type entry struct{ term, id int }

type role uint8

const (
	lost     role = iota // knows no leader
	follower             // of the peer
	asking               // a candidate whose request has not reached the transport
	candidate
	leader
)

type kind uint8

const (
	askVote kind = iota
	voted
	appendLog
	appended
	timeoutNow
)

type message struct {
	kind      kind
	term, run int     // run is that of the asker, so an answer does not outlive it
	log       []entry // the sender's; only the part from index on is appended
	index     int
	ok        bool
}

func last(log []entry) entry { return log[len(log)-1] }

// has compares one entry, because an id stands for all entries before it too.
func has(log, prefix []entry) bool {
	return len(log) >= len(prefix) && log[len(prefix)-1] == last(prefix)
}

func upToDate(a, b []entry) bool {
	return last(a).term > last(b).term || last(a).term == last(b).term && len(a) >= len(b)
}

func (d *director) view() View {
	return d.watch.View(Party{State: d.stored, Wants: d.key, Offers: d.stop == offers})
}

func (d *director) standsIn() bool { return d.stored.Held != 0 && d.view().StandsIn }

func (d *director) send(m message) {
	if m.term = d.term; d.peer.up && !d.mute {
		d.peer.inbox = append(d.peer.inbox, m)
	}
}

func (d *director) campaign() {
	d.term++
	d.role, d.vote = asking, d
}

// timer fires at any time in a storm. Otherwise it does so only if a pre-vote would pass.
func (d *director) timer() {
	switch p := d.peer; {
	case d.rarely(12):
		if d.role = lost; d.oneIn(2) {
			d.campaign()
		}
	case d.role == leader || d.role == asking || len(d.inbox) > 0:
	case d.standsIn(), d.connected() && p.role != leader && p.role != asking && len(p.inbox) == 0 && d.stored.Lent == 0 && upToDate(d.log, p.log):
		d.campaign()
	}
}

func (d *director) propose() {
	if d.role == leader {
		d.serial++
		d.log = append(d.log, entry{d.term, d.serial})
	}
}

func (d *director) transfer() {
	if d.role == leader && !d.standsIn() && (d.storm || has(d.peer.log, d.log)) {
		d.send(message{kind: timeoutNow})
	}
}

func (d *director) transport() {
	standIn := message{kind: appended, term: d.term, run: d.run, index: len(d.log), ok: true}
	switch {
	case d.role == asking:
		if d.role, standIn.kind = candidate, voted; d.standsIn() {
			d.inbox = append(d.inbox, standIn)
		} else if d.stored.Lent == 0 || d.lenderAsks {
			d.send(message{kind: askVote, run: d.run, log: d.log})
		}
	case d.role != leader || len(d.inbox)+len(d.peer.inbox) > 4:
	case d.standsIn():
		d.inbox = append(d.inbox, standIn)
	default:
		d.send(message{kind: appendLog, run: d.run, log: d.log[:min(len(d.log), d.next+d.draw(16))], index: d.next})
	}
}

// receive takes any message. A storm also doubles and loses some.
func (d *director) receive() {
	if len(d.inbox) == 0 {
		return
	}
	i := d.draw(len(d.inbox))
	m := d.inbox[i]
	if !d.rarely(10) {
		d.inbox = slices.Delete(d.inbox, i, i+1)
	}
	if d.rarely(10) || (m.kind == voted || m.kind == appended) && m.run != d.run {
		return
	}
	if m.kind == timeoutNow { // hashicorp/raft does not look at its term
		if d.storm || m.term == d.term {
			d.campaign()
		}
		return
	}
	if m.term > d.term {
		d.term, d.vote, d.role = m.term, nil, lost
	}
	switch current := m.term == d.term; {
	case m.kind == askVote:
		ok := current && d.vote != d && upToDate(m.log, d.log)
		if d.send(message{kind: voted, run: m.run, ok: ok}); ok {
			d.vote = d.peer
		}
	case m.kind == appendLog && current:
		d.follow(m)
	case m.kind == appendLog:
		d.send(message{kind: appended, run: m.run, index: 1})
	case m.kind == voted && current && m.ok && d.role == candidate:
		d.note("leads")
		d.check(has(d.log, d.acked) || d.forgot && d.term < last(d.acked).term, "a leader lacks an acknowledged entry")
		d.role, d.next, d.commit = leader, len(d.log), 0
		d.propose()
	case m.kind == appended && current && d.role == leader:
		if d.next = m.index; m.ok && m.index > d.commit && d.log[m.index-1].term == d.term {
			d.acknowledge(d.log[:m.index])
		}
	}
}

func (d *director) follow(m message) {
	if d.role = follower; !has(d.log, m.log[:m.index]) {
		d.send(message{kind: appended, run: m.run, index: min(m.index-1, len(d.log))})
		return
	}
	if has(m.log, d.log) {
		d.log = append(d.log, m.log[len(d.log):]...)
	} else if !has(d.log, m.log) {
		d.check(d.forgot, "an entry is overwritten")
		d.log = slices.Clone(m.log)
	}
	d.send(message{kind: appended, run: m.run, index: len(m.log), ok: true})
}

func (d *director) acknowledge(log []entry) {
	d.check(has(log, d.acked) || has(d.acked, log), "two histories are acknowledged")
	d.check(d.peer.stored.Held == 0 || d.forgot, "both sides acknowledge")
	if d.commit = len(log); len(log) > len(d.acked) {
		d.acked = log
	}
}
