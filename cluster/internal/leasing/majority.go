package leasing

import (
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// Until returns the end of the lease that a grant of a request allows.
func Until(sent, length time.Duration) time.Duration {
	return sent + length - length/timing.Drift - timing.FenceLateness
}

// OfMajority returns the latest time that a majority of the voters has reached, or 0.
func OfMajority[V any](voters []V, of func(V) time.Duration) time.Duration {
	if len(voters) == 0 {
		return 0
	}
	times := make([]time.Duration, 0, 8)
	for _, v := range voters {
		times = append(times, of(v))
	}
	slices.Sort(times)
	return times[(len(times)-1)/2]
}

// Silent explains a lease that has run out. granted returns a voter's id, and the send time of the newest request that it
// has granted. Silent returns the ids of those that have granted none since then, and the last of their times. If self is
// among them, this node has not asked, and the others are not to blame.
func Silent[V any](voters []V, self string, since time.Duration, granted func(V) (string, time.Duration)) (ids []string, last time.Duration, stalled bool) {
	for _, v := range voters {
		switch id, at := granted(v); {
		case at >= since:
		case id == self:
			return nil, at, true
		default:
			ids, last = append(ids, id), max(last, at)
		}
	}
	return ids, last, false
}
