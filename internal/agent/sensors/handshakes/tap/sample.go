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
		s := *shared
		used[min(s.standing, 1)]++

		outcome, pending, last := s.judge(now.Sub(t.zero))
		visit(t.sampleOf(s, outcome, pending))

		if last {
			atomic.StoreUint32(&shared.tag, 0)
		} else if !pending {
			shared.told = 1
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

// judge returns what the connection has got. With last, nothing more is to be learnt from it.
func (s slot) judge(now time.Duration) (outcome rule.Outcome, pending, last bool) {
	reset := s.firstFlags&flagRST != 0
	gaveUp := reset && s.answered-max(s.began, s.retried) > maxProbe
	if s.answered == 0 || gaveUp {
		overdue := now-s.began >= rule.Patience
		return rule.Lost, !overdue, overdue
	}

	// The other side's FIN counts like one byte.
	received := s.lastAck - s.firstAck
	hungUp := received == 1 && s.closeFlags == flagFIN && s.closeAck != s.firstAck
	stuck := s.askedAgain-s.asked >= stuckAfter
	overdue := now-s.answered >= rule.Patience

	switch {
	case reset:
		return rule.Probed, false, true
	case received >= 2 && received < near:
		return rule.Replied, false, true
	case s.told != 0:
		overdue = now-s.asked >= rule.ReplyPatience
		return rule.Waiting, !overdue, overdue
	case hungUp || stuck:
		return rule.Broken, !overdue, overdue
	case s.asked == 0:
		settled := overdue || s.closeFlags != 0
		return rule.Connected, !settled, settled
	case overdue:
		return rule.Connected, false, false
	}
	return rule.Waiting, true, false
}

func (t *Tap) sampleOf(s slot, outcome rule.Outcome, pending bool) Sample {
	endpoint := func(address [16]byte, port [2]byte) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom16(address).Unmap(), binary.BigEndian.Uint16(port[:]))
	}

	at := s.answered
	if outcome == rule.Lost {
		at = s.began
	}
	return Sample{
		Sample: rule.Sample{
			Client: rule.ClientID(s.client >> tagShift), Standing: rule.Standing(s.standing), Flow: s.tag ^ s.next,
			Outcome: outcome, At: t.timeOf(at), Repeated: s.retried-s.began >= minRetry,
		},
		From: endpoint(s.source, s.sourcePort), To: endpoint(s.address, s.port), Pending: pending,
	}
}
