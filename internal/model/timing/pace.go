package timing

import (
	"fmt"
	"time"
)

// A Pace says how responsive a host, its disk and its network are. 0 means that a value is not known.
type Pace struct {
	Tick   time.Duration // of the kernel
	Timers time.Duration // the worst timer delay
	Grants time.Duration // the longest that a majority took to renew this node's lease
	Write  time.Duration // how long it takes to write one raft log entry to disk, on average
}

// voteWrites is the number of sequential writes that make a vote durable.
const voteWrites = 3

// slack returns how late a renewal may be before the lease ends.
func (p Profile) slack() time.Duration {
	return p.Lease - p.CalmInterval() - FenceLateness
}

// Fits returns nil, or an error that says why a node with that pace cannot sustain p's leases.
func (p Profile) Fits(pace Pace) error {
	if p.Lease == 0 {
		return nil
	}
	if err := p.FitsTick(pace.Tick); err != nil {
		return err
	}
	tooShort := func(format string, args ...any) error {
		return fmt.Errorf("a lease of %s is too short: %s", p.Lease, fmt.Sprintf(format, args...))
	}
	switch slack := p.slack(); {
	case pace.Timers > slack:
		return tooShort("timers were up to %s late; the limit is %s", round(pace.Timers), round(slack))
	case pace.Grants > slack:
		return tooShort("the nodes took up to %s to renew it; the limit is %s", round(pace.Grants), round(slack))
	case voteWrites*pace.Write > p.Lease:
		return tooShort("a write to the disk of the data directory takes %s; the limit is %s", round(pace.Write), round(p.Lease/voteWrites))
	}
	return nil
}

// round rounds d for display: to 0.1 ms below 10 ms, otherwise to 1 ms.
func round(d time.Duration) time.Duration {
	if d < 10*ms {
		return d.Round(ms / 10)
	}
	return d.Round(ms)
}
