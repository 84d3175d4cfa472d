package tap

import (
	"encoding/binary"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
)

const (
	// minSpacing gives a port about four samples a second of each kind, and maxSpacing one in a minute.
	minSpacing, maxSpacing = 1<<29 - 1, 1<<37 - 1

	// A copy of a SYN that comes sooner than minRetry was made by the network, or seen on two interfaces.
	minRetry = 200 * time.Millisecond
	// stuckAfter is for how long a request must be repeated. With the usual timeouts, that takes three losses in a row.
	stuckAfter = time.Second
	// A reset that comes later than maxProbe after the last SYN is for an answer that the server has repeated after a second.
	maxProbe = 900 * time.Millisecond
	// A client that closes its connection within minWait of its last data has not waited for a reply. The timeouts of
	// real clients are longer than minGiveUp.
	minWait, minGiveUp = 400 * time.Millisecond, 1500 * time.Millisecond
	// Up to maxKept connections are followed for maxPoll, if they wait for their first reply.
	maxKept, maxPoll = 64, time.Minute
)

// A Sample is a connection to a port.
type Sample struct {
	rule.Sample
	From, To netip.AddrPort
	// Pending means that the Outcome is the one that will follow if nothing more arrives.
	Pending bool
}

// Collect passes each sampled connection to visit, and frees the slots of those that have their last outcome.
func (t *Tap) Collect(now time.Time, visit func(Sample)) {
	var used [2]int
	for i := range t.memory.slots {
		shared := &t.memory.slots[i]
		if atomic.LoadUint32(&shared.tag) == 0 {
			continue
		}
		s := t.sampleOf(*shared, now.Sub(t.zero))
		s.Late = t.kept[i]
		used[min(s.Standing, 1)]++

		if !s.Late || s.Outcome == rule.Replied {
			visit(s)
		}
		// Only a late reply tells a long poll from a hang, so a few such connections are followed for longer.
		mayGetReply := s.Outcome == rule.Waiting && s.Answer <= rule.Missing && now.Sub(s.At) < maxPoll
		switch {
		case s.Pending:
		case mayGetReply && (s.Late || len(t.kept) < maxKept):
			t.kept[i] = true
		default:
			delete(t.kept, i)
			atomic.StoreUint32(&shared.tag, 0)
		}
	}

	for kind, n := range used {
		t.space(kind, n)
	}
}

// space keeps most slots free when many ports are busy, so that a quiet port still finds one.
func (t *Tap) space(kind, used int) {
	const slots = len(t.memory.slots)
	spacing := t.memory.spacing[kind]
	switch {
	case used > slots/4:
		spacing = min(2*spacing+1, maxSpacing)
	case used < slots/16:
		spacing = max(spacing/2, minSpacing)
	}
	atomic.StoreUint64(&t.memory.spacing[kind], spacing)
}

// judge returns what the client's packets say, and whether more is to be learnt from the connection.
func (s slot) judge(now time.Duration) (outcome rule.Outcome, pending bool) {
	reset := s.firstFlags&flagRST != 0
	gaveUp := reset && s.answered-max(s.began, s.retried) > maxProbe
	if s.answered == 0 || gaveUp {
		return rule.Lost, now-s.began < rule.Patience
	}

	// The other side's FIN counts like one byte.
	received := s.lastAck - s.firstAck
	hungUp := received == 1 && s.closeFlags == flagFIN && s.closeAck != s.firstAck
	young := now-s.answered < rule.Patience
	// A client that is still sending, as for an upload, waits for nothing.
	since := max(s.answered, s.spoke)

	switch {
	case reset:
		return rule.Probed, false
	case isData(received):
		return rule.Replied, false
	case s.closeFlags == 0 && s.answers&flagRST != 0:
		return rule.Waiting, false
	case hungUp:
		return rule.HungUp, young
	case s.askedAgain-s.asked >= stuckAfter:
		return rule.Stuck, young
	case s.closeFlags == 0 && (since-s.answered < rule.Patience || now-s.answered < rule.ReplyPatience):
		return rule.Waiting, now-s.answered < rule.ReplyPatience
	case s.closeFlags != 0 && s.closed-since >= minGiveUp:
		return rule.GaveUp, young
	case s.closeFlags != 0 && s.closed-since >= minWait:
		return rule.Left, young
	}
	// A client may close its own direction, and still get a reply.
	return rule.Connected, young && s.asked != 0
}

// isData reports whether a difference of acknowledgements is more than a FIN.
func isData(received uint32) bool { return received >= 2 && received < near }

// answer returns what the director has sent to a client that has the outcome Lost, Stuck or Waiting.
func (s slot) answer(outcome rule.Outcome, watch interval) rule.Answer {
	asked, awaited := s.answered, uint8(flagData)
	watched := watch.from <= asked && asked+rule.Patience <= watch.until
	if outcome == rule.Lost {
		// Each SYN is answered anew.
		awaited = flagSYN
		watched = watch.covers(s.began) || watch.covers(s.retried)
	}

	sent, reset := s.answers&awaited != 0, s.answers&flagRST != 0
	switch {
	case outcome != rule.Lost && outcome != rule.Stuck && outcome != rule.Waiting:
		return rule.Unseen
	case sent && reset && outcome == rule.Waiting:
		return rule.Finished
	case sent:
		return rule.Sent
	case reset && (outcome == rule.Lost || watch.from <= asked):
		return rule.Reset
	case watched:
		return rule.Missing
	}
	return rule.Unseen
}

// An interval is by the program's clock.
type interval struct{ from, until time.Duration }

// covers reports whether the answer to a SYN at that time would be within the interval.
func (i interval) covers(syn time.Duration) bool {
	return i.from <= syn && syn+maxProbe <= i.until && syn != 0
}

func (t *Tap) sampleOf(s slot, now time.Duration) Sample {
	endpoint := func(address [16]byte, port [2]byte) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom16(address).Unmap(), binary.BigEndian.Uint16(port[:]))
	}
	from := endpoint(s.source, s.sourcePort)

	outcome, pending := s.judge(now)
	at := s.answered
	if outcome == rule.Lost {
		at = s.began
	}
	return Sample{
		Sample: rule.Sample{
			Client: rule.ClientID(s.client >> tagShift), Address: from.Addr(), Standing: s.standing, Flow: s.tag ^ s.next,
			Outcome: outcome, Answer: s.answer(outcome, interval{t.answers.from, min(t.answers.until, now)}), At: t.timeOf(at),
			Repeated: s.retried-s.began >= minRetry, Asked: s.asked != 0, Greeted: s.asked != 0 && isData(s.askAck-s.firstAck),
		},
		From: from, To: endpoint(s.address, s.port), Pending: pending,
	}
}
