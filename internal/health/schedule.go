package health

import (
	"container/heap"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/bits"
	"time"
)

// Times in the prober are durations since Run began, from the monotonic clock.

const (
	// slot is the time between two turns of the loop while it is busy. One wake-up then serves
	// many probes.
	slot = 5 * time.Millisecond
	// firstWithin limits how long a new target waits for its first probe.
	firstWithin = 2 * time.Second
	// lateStart is the delay at which a start counts as late.
	lateStart = 50 * time.Millisecond
)

// phase spreads the probes of all targets over their intervals. It is a fraction of the interval,
// in units of 2^-64. Directors have different seeds, so that they do not probe a server at the same
// time.
func phaseOf(t Target, seed string) uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\n%s\n%s\n%s", seed, t.Check, t.Address, t.Service))
	return binary.BigEndian.Uint64(sum[:])
}

// firstStart returns the first start at or after t of a probe with this phase and period.
func firstStart(phase uint64, period, t time.Duration) time.Duration {
	offset, _ := bits.Mul64(phase, uint64(period))
	rounds := (t - time.Duration(offset) + period - 1) / period
	if t < time.Duration(offset) {
		rounds = 0
	}
	return time.Duration(offset) + rounds*period
}

// load measures whether probes start on time, and stretches all intervals when this host cannot start
// as many probes as the checks require. The probes are then so late that they miss whole rounds. If
// they are late for another reason, such as a busy host, longer intervals would not help.
type load struct {
	stretch float64 // 1 to maxStretch
	since   time.Duration
	starts  int
	late    int // of starts
	missed  int // rounds without a start

	last    time.Duration // the newest start
	resumed time.Duration // the end of the last stall
}

const (
	loadWindow = 5 * time.Second
	maxStretch = 100
	// A process that starts no probe for this long, although one is due, has stalled.
	minStall = 250 * time.Millisecond
)

// started counts a start of a probe with this period, given the time it was due.
func (l *load) started(due, now, period time.Duration) {
	if now-max(due, l.last) >= minStall {
		l.resumed = now
	}
	l.starts, l.last = l.starts+1, now
	if now-due > lateStart {
		l.late++
		l.missed += int((now - max(due, l.resumed)) / period) // the rounds of a stall say nothing about the host's capacity
	}
	if now-l.since < loadWindow {
		return
	}
	if rounds := l.starts + l.missed; l.missed*20 > rounds {
		// The new rate is the number of probes that have started, less a tenth to catch up.
		l.stretch = min(l.stretch*1.1*float64(rounds)/float64(l.starts), maxStretch)
	} else if l.late*100 <= l.starts {
		if l.stretch /= 1.1; l.stretch < 1.05 {
			l.stretch = 1
		}
	}
	l.since, l.starts, l.late, l.missed = now, 0, 0, 0
}

// queue holds probes, the earliest first. A probe is in at most one queue.
type queue []*probe

func (q *queue) add(p *probe, at time.Duration) {
	p.at = at
	heap.Push(q, p)
}

func (q *queue) remove(p *probe) { heap.Remove(q, p.index) }

// due removes and returns the earliest probe if its time has come, else nil.
func (q *queue) due(now time.Duration) *probe {
	if len(*q) == 0 || (*q)[0].at > now {
		return nil
	}
	return heap.Pop(q).(*probe)
}

// Len implements heap.Interface.
func (q queue) Len() int { return len(q) }

// Less implements heap.Interface.
func (q queue) Less(i, j int) bool { return q[i].at < q[j].at }

// Swap implements heap.Interface.
func (q queue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index, q[j].index = i, j
}

// Push implements heap.Interface.
func (q *queue) Push(x any) {
	p := x.(*probe)
	p.index = len(*q)
	*q = append(*q, p)
}

// Pop implements heap.Interface.
func (q *queue) Pop() any {
	last := len(*q) - 1
	p := (*q)[last]
	(*q)[last] = nil
	*q = (*q)[:last]
	p.index = -1
	return p
}
