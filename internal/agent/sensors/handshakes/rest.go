package handshakes

import (
	"maps"
	"net/netip"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/rule"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/sensors/handshakes/tap"
)

const (
	// A busy director looks for 2 s and rests for 10 s. Both times end before a beat, so that its look finds them over.
	lookTime = 2*interval - slack
	restTime = 10*interval - slack
	slack    = interval / 5

	// overdue is the age at which a connection without an answer raises a doubt.
	overdue = 500 * time.Millisecond
)

// A rest keeps the cost of a busy director low, by closing the socket while nothing is in doubt.
type rest struct {
	// opened is the start of the present look, and until the end of the last rest.
	opened, until time.Time
	// counted is when the count of packets began.
	counted time.Time
	busy    bool

	// settled has the connections since opened that have their outcome, and waiting the others.
	settled, waiting map[netip.AddrPort]tally
	// doubted has the ports that keep the socket open; nil: none has so far. It only shrinks, so that the chance failures
	// of many ports cannot take turns.
	doubted map[netip.AddrPort]bool
}

type tally struct{ failed, all int }

func (r *rest) lasts(now time.Time) bool { return now.Before(r.until) }

func (r *rest) open(now time.Time) {
	r.counted = now
	r.busy = false
	r.restart(now)
}

func (r *rest) restart(now time.Time) {
	r.opened = now
	r.settled = map[netip.AddrPort]tally{}
	r.doubted = nil
}

// blind returns rule.Observation.Blind. The first failures after a rest may have begun in it.
func (r *rest) blind(now time.Time) time.Duration {
	if now.Sub(r.until) < rule.Patience+lookTime+interval {
		return restTime + slack
	}
	return 0
}

// count adds a sample to the tally of its port.
func (r *rest) count(s tap.Sample, p *port, now time.Time) {
	failed := s.Outcome >= rule.Lost
	young := s.Pending && now.Sub(s.At) < overdue
	// A port with long polls must not keep the socket open for good.
	polls := s.Outcome == rule.Waiting && (p.Replied().After(s.At) || p.verdict.State == rule.NoReplies)
	// A stranger repeats its SYN only after a second.
	s.Repeated = s.Repeated || s.Pending
	if failed && (young || polls || !p.Suspects(s.Sample)) {
		return
	}

	into := r.settled
	if s.Pending {
		into = r.waiting
	}
	t := into[s.To]
	t.all++
	if failed {
		t.failed++
	}
	into[s.To] = t
}

// decide begins a rest if the director is busy, and has looked for long enough.
func (r *rest) decide(packets interface{ Packets() int }, ports map[netip.AddrPort]*port, now time.Time) {
	if elapsed := now.Sub(r.counted); elapsed >= interval-slack {
		r.busy = packets.Packets() >= tap.BusyRate && elapsed < lookTime
		r.counted = now
		if !r.busy {
			r.restart(now)
		}
	}
	if !r.busy || now.Sub(r.opened) < lookTime {
		return
	}

	doubts := map[netip.AddrPort]bool{}
	for at, p := range ports {
		failed, all := r.settled[at].failed+r.waiting[at].failed, r.settled[at].all+r.waiting[at].all
		// The end of an outage must not be missed.
		stands := p.verdict.State.IsOutage() || p.verdict.State == rule.Partly
		if stands || failed > 0 && 4*failed >= all {
			doubts[at] = true
		}
	}
	if r.doubted != nil {
		maps.DeleteFunc(doubts, func(at netip.AddrPort, _ bool) bool { return !r.doubted[at] })
	}

	r.doubted = doubts
	if len(doubts) == 0 {
		r.until = now.Add(restTime)
	}
}
