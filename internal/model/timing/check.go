package timing

import (
	"errors"
	"fmt"
	"time"
)

// Error is a rule that a profile violates. Key is the configuration key of the value to change.
type Error struct {
	Key    string
	Reason string // begins with the value
}

func (e *Error) Error() string { return "timing " + e.Key + ": " + e.Reason }

// shortLeaderLease is a LeaderLease that is allowed with every lease. It exceeds the 200 ms that TCP
// waits before retransmitting a lost raft message.
const shortLeaderLease = 350 * ms

// FitsTick returns an error if p has leases that are too short for a kernel with that tick.
func (p Profile) FitsTick(tick time.Duration) error {
	if least := MinTicks * tick; p.Lease != 0 && p.Lease < least {
		return fmt.Errorf("a lease of %s is too short for the kernel: must be at least %s, which is %d ticks", p.Lease, least, MinTicks)
	}
	return nil
}

// Check returns nil or one *Error for each rule that p violates, joined.
func (p Profile) Check() error {
	var errs []error
	bad := func(key string, value time.Duration, format string, args ...any) {
		errs = append(errs, &Error{key, fmt.Sprintf("%s: ", value) + fmt.Sprintf(format, args...)})
	}
	if p.Election < p.Heartbeat {
		bad("election", p.Election, "must be at least heartbeat, %s: raft requires it", p.Heartbeat)
	}
	if p.LeaderLease > p.Heartbeat {
		bad("leader_lease", p.LeaderLease, "must be at most heartbeat, %s, or an isolated leader is still leader when its successor is elected", p.Heartbeat)
	}
	if least := 2 * p.Heartbeat / 5; p.LeaderLease < least {
		bad("leader_lease", p.LeaderLease, "must be at least 2/5 of heartbeat (%s), i.e. %s, or one late heartbeat deposes a leader", p.Heartbeat, least)
	}
	if most := max(MaxCommit, p.Heartbeat); p.Commit < ms || p.Commit > most {
		bad("commit", p.Commit, "must be from 1ms to %s, the longer of heartbeat and %s", most, MaxCommit)
	}
	if p.Lease == 0 {
		return errors.Join(errs...)
	}
	if p.Lease < MinLease || p.Lease > MaxLease {
		bad("lease", p.Lease, "must be from %s to %s", MinLease, MaxLease)
	}
	if p.Stretch < 0 || p.Stretch > MaxLease {
		bad("stretch", p.Stretch, "must be from 0 to %s", MaxLease)
	}
	if least := 23 * p.Lease / 10; p.Heartbeat < least {
		bad("heartbeat", p.Heartbeat, "must be at least 2.3 times lease (%s), i.e. %s, or raft starts an election before the promises of the voters expire", p.Lease, least)
	}
	if most := max(3*p.Lease/2, shortLeaderLease); p.LeaderLease > most {
		bad("leader_lease", p.LeaderLease, "must be at most %s, the longer of 1.5 times lease and %s, or an isolated leader keeps leading long after its lease", most, shortLeaderLease)
	}
	if p.Transport <= p.Lease {
		bad("transport", p.Transport, "must be above lease, %s, or a vote request times out before the promise that delays it expires", p.Lease)
	}
	if p.Stagger <= 0 || p.Stagger > p.Lease {
		bad("stagger", p.Stagger, "must be above 0 and at most lease, %s", p.Lease)
	}
	return errors.Join(errs...)
}
