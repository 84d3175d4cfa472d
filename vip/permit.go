package vip

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/host"
	"github.com/ipvs-ha/ipvs-ha/internal/timing"
)

const (
	// earlyRelease is how long before the end of its lease an owner without a reliable fence stops
	// serving. Removing addresses takes this process longer than it takes the kernel to end a
	// permit, and the successor may wait for no more than a message or two after the lease. With a
	// lease shorter than 200 ms, the time is half of the lease.
	earlyRelease = 100 * time.Millisecond
	// earlyCheckInterval is the time between two checks of the fence before a lease ends.
	earlyCheckInterval = 20 * time.Millisecond
	// lastPermit is how long before the end of a lease the owner renews the permit once more. A permit
	// leaves out a share of the remaining time (timing.Slew), so a late one ends closer to the lease.
	lastPermit = 40 * time.Millisecond
	// permitInterval is the shortest time between two renewals of the permit, unless a quarter of the
	// lease is shorter, or the lease grows by more. The leader may renew its lease more often, but an nftables transaction costs
	// as much as all messages of a renewal.
	permitInterval = 40 * time.Millisecond
	// A lease of more than longLease, such as that of a single director, needs a renewal only every longInterval.
	longLease, longInterval = 4 * time.Second, time.Second
)

// renewalPause returns how long a permit is not renewed, if its lease has that much time left.
func renewalPause(left time.Duration) time.Duration {
	if left > longLease {
		return longInterval
	}
	return min(left/4, permitInterval)
}

// keepServing renews the owner's permit and reports whether this host is still the owner. Shortly
// before an unrenewed lease ends, it checks that the fence is in place. Without a
// fence the kernel would not stop packets, so keepServing releases the lease early.
func (k *Keeper) keepServing() bool {
	k.guard.catchUp()
	r := k.newestRequest()
	until := r.leaseEnd
	if now := k.now(); now < until && now >= k.guard.nextCheck(r) {
		k.guard.checked = now
		if (k.guard.distrusted() || !k.guard.reliable()) && k.newestRequest().leaseEnd == until {
			k.log.Warn("releasing the lease early: the fence cannot be relied on", "before", until-now)
			k.releasedLease = until
			k.guard.distrust()
			return false
		}
		if until-now <= lastPermit && until-k.guard.permitEnd > lastPermit/timing.Slew {
			k.guard.permitLease, k.guard.renewAt = 0, 0 // forces a new permit, which lasts for the rest of the lease
		}
	}
	return k.renewPermit()
}

// restorePermit gives the owner a permit again after the fence was rebuilt.
func (k *Keeper) restorePermit() bool {
	return !k.owner || k.guard.permit(k.newestRequest().leaseEnd)
}

// nextCheck returns when the owner checks the fence if the lease of r is not renewed.
func (g *guard) nextCheck(r request) time.Duration {
	next := max(r.leaseEnd-r.early, g.checked+earlyCheckInterval)
	if last := r.leaseEnd - min(lastPermit, r.early); g.checked < last {
		return min(next, last)
	}
	return next
}

// nextRefresh returns when the permit of a long lease is renewed although the lease was not. It would otherwise end
// before lastPermit.
func (g *guard) nextRefresh() time.Duration {
	gap := g.granted - g.permitEnd
	if g.permitEnd == 0 || g.renewAt == 0 || gap <= lastPermit*3/4 {
		return host.Forever
	}
	return g.permitEnd - gap/3
}

// permitDue returns the latest time to renew the permit for a lease that ends at until. The first Set
// after renewAt usually wakes the Keeper earlier, so that a timer does not have to wake the process. The
// time is 0 if the lease was not renewed since the last permit.
func (g *guard) permitDue(until time.Duration) time.Duration {
	if g.renewAt == 0 || until == g.permitLease && g.renewAt <= g.now() {
		return 0
	}
	return g.renewAt + (g.permitLease-g.renewAt)/3
}

// renewPermit extends or shortens the permit if that is due, and reports whether a permit is valid. If the kernel
// refuses a renewal, the previous permit stays valid until its end.
func (k *Keeper) renewPermit() bool {
	g := &k.guard
	g.catchUp()
	until, ends, granted := k.newestRequest().leaseEnd, g.permitEnd, g.granted
	if until < granted || k.now() >= g.nextRefresh() || until != g.permitLease && (k.now() >= g.renewAt || until > g.renewFor) {
		complete := g.ensure()
		if g.catchUp() { // the check may have taken long
			ends, granted = g.permitEnd, g.granted
		}
		if until = k.newestRequest().leaseEnd; complete {
			g.permit(until)
		}
	}
	outlasts := !g.catchUp() && g.granted > until // the kernel has refused to shorten it
	if r, now := k.newestRequest(), k.now(); ends != 0 && now >= ends && r.leaseSince < ends && r.leaseEnd > granted {
		g.lapses++
		g.lapse = min(now, r.leaseEnd) - ends
		k.log.Warn("the fence shut during a valid lease, because its renewal came too late", "late", g.lapse)
	}
	if k.now() < g.permitEnd && !outlasts {
		return true
	}
	k.releasedLease = until
	return false
}
