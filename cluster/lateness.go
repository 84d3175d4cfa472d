package cluster

import (
	"maps"
	"time"
)

// lateMemory is how long a late answer counts.
const lateMemory = 3 * time.Second

// lateness has, by node, the slowest recent answer that came as a datagram. It decides when a request is repeated over
// TCP. That helps if datagrams are dropped. If they are only late, a host is short of processor time, and TCP and
// its handshakes would take about half of what is left.
type lateness map[string]roundTrip

type roundTrip struct{ took, at time.Duration }

// note records that a node has answered now what was sent then.
func (l lateness) note(id string, sent, now time.Duration) {
	if worst, known := l[id]; !known {
		maps.DeleteFunc(l, func(_ string, a roundTrip) bool { return now-a.at >= lateMemory }) // members leave
	} else if now-sent < worst.took && now-worst.at < lateMemory {
		return
	}
	l[id] = roundTrip{now - sent, now}
}

// patience returns how long to wait for a node's datagram: at least least, and beyond that at most most.
func (l lateness) patience(id string, now, least, most time.Duration) time.Duration {
	if worst := l[id]; now-worst.at < lateMemory && worst.took > least {
		return max(least, min(4*worst.took, most))
	}
	return least
}
