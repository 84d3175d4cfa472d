package vip

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// restStep is the least that an alarm is put off by, so that the renewals of many slots share the system calls.
const restStep = 10 * time.Millisecond

// An alarm wakes Run more cheaply than a timer of the runtime. See quiet.Timer.
type alarm struct {
	fired <-chan struct{}
	reset func(time.Duration)
}

// A quietSpell says which renewals of a slot's lease do not wake Run, because its permit is recent. Keeper.mu guards it.
type quietSpell struct {
	until   time.Duration // 0 = all of them wake Run
	longest time.Duration // so does a lease that ends later
}

// A rest lets Run sleep through the renewals of leases, while Hold stores the permits of a trusted fence. Keeper.mu
// guards it. The zero value is no rest.
type rest struct {
	alarm   alarm
	owned   slot.Set
	relayed slot.Set      // a renewal ends their relay
	at      time.Duration // Run wakes then, or at until
	until   time.Duration // Run has other work then
	longest time.Duration // a lease that ends later needs a renewal of the addresses
	glance  func()        // see backend.glance
}

// allows reports whether Run may sleep through the renewal of a lease that now ends at end.
func (r *rest) allows(id slot.ID, end time.Duration) bool {
	return (r.owned &^ r.relayed).Has(id) && end <= r.longest
}

// extend puts off the wake-up that precedes the end of the first lease. If it did, it returns glance.
func (r *rest) extend(newest *request, now time.Duration) (glance func()) {
	at := host.Forever
	for id := range r.owned.All() {
		if at = min(at, newest.leases[id].wake); at < r.at+restStep {
			return nil
		}
	}
	r.at = at
	r.alarm.reset(min(r.until, at) - now)
	return r.glance
}
