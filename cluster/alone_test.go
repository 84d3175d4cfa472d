package cluster

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/cluster/lease"
)

// TestAlone: the only member has a long lease. A second node becomes a voter only when
// an ordinary promise covers the rest of that lease.
func TestAlone(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := newBed(t, 2)
		var until, longest atomic.Int64 // end of the newest lease, and the longest lease
		cfg := b.config(1, 1)
		cfg.Profile = leaseProfile
		ownerOf(&cfg).hold = func(end time.Duration) {
			until.Store(int64(end))
			longest.Store(max(longest.Load(), int64(end)))
		}
		first := b.run(cfg)
		eventually(t, "a long lease", func() bool {
			return time.Duration(until.Load()) > sinceBoot()+lease.SoleLease-leaseProfile.Lease
		}, first)

		cfg = b.config(2, 0)
		cfg.Profile = leaseProfile
		second := b.run(cfg)
		eventually(t, "a second member", func() bool { return len(first.raft.servers()) == 2 }, first, second)
		alone := time.Duration(longest.Load())
		eventually(t, "a second voter", func() bool {
			others, _ := first.raft.otherVoters()
			return len(others) == 1
		}, first, second)
		if left := alone - sinceBoot(); left > leaseProfile.Lease {
			t.Errorf("the second node votes while a lease of the first one runs for %v, longer than the promise behind it", left)
		}
		eventually(t, "an ordinary lease", func() bool {
			end, now := time.Duration(until.Load()), sinceBoot()
			return end > now && end < now+leaseProfile.Lease
		}, first, second)
		if end := time.Duration(longest.Load()); end > sinceBoot()+leaseProfile.Lease {
			t.Errorf("one of two voters has a lease of %v", end-sinceBoot())
		}
	})
}
