package vip

import "time"

// An alarm wakes Run more cheaply than a timer of the runtime. See quiet.Timer.
type alarm struct {
	fired <-chan struct{}
	reset func(time.Duration)
}

// A rest lets Run sleep through the renewals of a lease, while Set stores the permits of a trusted fence. Keeper.mu
// guards it. The zero value is no rest.
type rest struct {
	alarm   alarm
	until   time.Duration // Run has other work then
	longest time.Duration // a lease that ends later needs a renewal of the addresses
	glance  func()        // see backend.glance
}

// extend puts off the wake-up that precedes the end of the lease, and reports whether Run may sleep on.
func (r rest) extend(lease request, now time.Duration) bool {
	if r.until == 0 || lease.leaseEnd > r.longest {
		return false
	}
	r.alarm.reset(min(r.until, lease.leaseEnd-max(lease.early, (lease.leaseEnd-now)/5)) - now) // before nextCheck and nextRefresh
	return true
}
