package status

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

const (
	paceInterval = time.Second // between timer measurements
	paceMinutes  = 10          // how long the worst values are remembered
)

// A Pace measures how punctual this node is. The measurements show whether it can sustain the leases of its
// profile, or shorter ones. Its methods are safe for concurrent use. Only Run blocks.
type Pace struct {
	mu      sync.Mutex
	minutes [paceMinutes]struct { // the worst values, by minute since boot
		minute         int64
		timers, grants time.Duration
	}
	write   time.Duration // average of the last few writes
	steady  time.Duration // start of the current series of lease renewals
	renewed time.Duration // time of the last renewal
	// woke is the end of the last stall of this process.
	woke atomic.Pointer[time.Time]
}

// Run measures timers until ctx ends.
func (p *Pace) Run(ctx context.Context) error {
	for {
		due := boottime.Now() + paceInterval
		if !notify.Sleep(ctx, paceInterval) {
			return nil
		}
		now := boottime.Now()
		if now-due > paceInterval/2 {
			p.woke.Store(new(time.Now()))
		}
		p.note(now, now-due, 0)
	}
}

// Granted records that a majority has renewed the lease. The first renewals after an election do not count, because
// they wait for promises to expire.
func (p *Pace) Granted(took time.Duration) {
	now := boottime.Now()
	p.mu.Lock()
	if now-p.renewed > paceInterval {
		p.steady = now
	}
	p.renewed = now
	steady := now-p.steady > paceInterval
	p.mu.Unlock()
	if steady {
		p.note(now, 0, took)
	}
}

// Wrote records a write to the data directory.
func (p *Pace) Wrote(took time.Duration) {
	const share = 16 // of the newest write in the average
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.write == 0 {
		p.write = took
	}
	p.write += (took - p.write) / share
}

func (p *Pace) note(now, late, took time.Duration) {
	minute := int64(now / time.Minute)
	p.mu.Lock()
	defer p.mu.Unlock()
	m := &p.minutes[minute%paceMinutes]
	if m.minute != minute {
		m.minute, m.timers, m.grants = minute, 0, 0
	}
	m.timers, m.grants = max(m.timers, late), max(m.grants, took)
}

// last returns the worst values of the last few minutes.
func (p *Pace) last(now time.Duration) timing.Pace {
	since := int64(now/time.Minute) - paceMinutes
	p.mu.Lock()
	defer p.mu.Unlock()
	worst := timing.Pace{Tick: boottime.Tick(), Write: p.write}
	for _, m := range p.minutes {
		if m.minute > since {
			worst.Timers, worst.Grants = max(worst.Timers, m.timers), max(worst.Grants, m.grants)
		}
	}
	return worst
}

// report adds the pace to the status of this node, and a fault if the leases of its profile are too
// short for it.
func (p *Pace) report(status *api.NodeStatus, profile timing.Profile) {
	last := p.last(boottime.Now())
	status.Pace = &api.Pace{
		Lease: profile.Lease.Microseconds(), Tick: last.Tick.Microseconds(), Timers: last.Timers.Microseconds(),
		Grants: last.Grants.Microseconds(), Write: last.Write.Microseconds(),
	}
	if err := profile.Fits(last); err != nil {
		status.Faults = append(status.Faults, reply.Fault(fault.Unpunctual, err.Error()))
	}
}
