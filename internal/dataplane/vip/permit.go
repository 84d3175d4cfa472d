package vip

import (
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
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

// A permit is what Run knows of the permit of a slot.
type permit struct {
	end      time.Duration // 0 = there is none
	lease    time.Duration // end of the lease that it was granted for
	granted  time.Duration // the same, but never reset
	renewAt  time.Duration // it is not renewed before this time; see renewalPause
	renewFor time.Duration // unless the lease ends later than this
	checked  time.Duration // when the owner last checked the fence before the end of a lease
}

// keepServing renews the permits of the slots that this host owns, and gives up those that it may not serve any more.
func (k *Keeper) keepServing() {
	if k.owned == 0 {
		return
	}
	if leased, _ := k.requested(); k.owned&^leased != 0 { // first, because another host may be waiting
		k.demote(k.owned &^ leased)
	}
	k.guard.catchUp()
	k.checkBeforeTheEnd()
	k.renewPermits()
}

// checkBeforeTheEnd checks that the fence is in place shortly before an unrenewed lease ends. Without a
// fence the kernel would not stop packets, so it then releases the lease early.
func (k *Keeper) checkBeforeTheEnd() {
	g, r, now := &k.guard, k.newestRequest(), k.now()
	var ending, released slot.Set
	for id := range k.owned.All() {
		l := r.leases[id]
		ending = ending.With(id, now < l.end && now >= g.permits[id].nextCheck(l))
	}
	if ending == 0 {
		return
	}
	unreliable := g.distrusted() || !g.reliable()
	newest := k.newestRequest()
	for id := range ending.All() {
		p, until := &g.permits[id], r.leases[id].end
		p.checked = now
		if unreliable && newest.leases[id].end == until {
			k.log.Warn("releasing the lease early: the fence cannot be relied on", "before", until-now)
			k.released[id], released = until, released|slot.Of(id)
		} else if until-now <= lastPermit && until-p.end > lastPermit/timing.Slew {
			p.lease, p.renewAt = 0, 0 // forces a new permit, which lasts for the rest of the lease
		}
	}
	if released == k.owned { // otherwise the other slots would lose packets to a new fence
		g.distrust()
	}
	k.demote(released)
}

// restorePermits gives the owner its permits again after the fence was rebuilt.
func (k *Keeper) restorePermits() bool {
	r := k.newestRequest()
	return k.owned == 0 || k.guard.permit(k.owned, &r) != 0
}

// nextCheck returns when the owner checks the fence if l is not renewed.
func (p *permit) nextCheck(l lease) time.Duration {
	next := max(l.end-l.early, p.checked+earlyCheckInterval)
	if last := l.end - min(lastPermit, l.early); p.checked < last {
		return min(next, last)
	}
	return next
}

// nextRefresh returns when the permit of a long lease is renewed although the lease was not. It would otherwise end
// before lastPermit.
func (p *permit) nextRefresh() time.Duration {
	gap := p.granted - p.end
	if p.end == 0 || p.renewAt == 0 || gap <= lastPermit*3/4 {
		return host.Forever
	}
	return p.end - gap/3
}

// latestRenewal returns the latest time to renew the permit for a lease that ends at until. The first Hold
// after renewAt usually wakes the Keeper earlier, so that a timer does not have to wake the process. The
// time is host.Forever if the lease was not renewed since the last permit.
func (p *permit) latestRenewal(until, now time.Duration) time.Duration {
	if p.renewAt == 0 || until == p.lease && p.renewAt <= now {
		return host.Forever
	}
	return p.renewAt + (p.lease-p.renewAt)/3
}

// due reports whether the permit must be replaced, for a lease that ends at until.
func (p *permit) due(until, now time.Duration) bool {
	return p.end == 0 || until < p.granted || now >= p.nextRefresh() || until != p.lease && (now >= p.renewAt || until > p.renewFor)
}

// nextPermitTask returns when the owner has to renew a permit, or to check the fence.
func (k *Keeper) nextPermitTask() time.Duration {
	at, r, now := host.Forever, k.newestRequest(), k.now()
	for id := range k.owned.All() {
		p, l := &k.guard.permits[id], r.leases[id]
		if at = min(at, p.end); l.end > now {
			at = min(at, p.nextCheck(l), p.nextRefresh(), p.latestRenewal(l.end, now))
		}
	}
	return at
}

// renewPermits extends or shortens the permits that are due, and gives up the slots without a valid one. If the kernel
// refuses a renewal, the previous permit stays valid until its end.
func (k *Keeper) renewPermits() {
	g := &k.guard
	g.catchUp()
	r, now, before := k.newestRequest(), k.now(), g.permits
	var due, lost slot.Set
	for id := range k.owned.All() {
		due = due.With(id, before[id].due(r.leases[id].end, now))
	}
	if due != 0 {
		complete := g.ensure()
		g.deadline.stored(&before) // the check may have taken long
		if r = k.newestRequest(); complete {
			for id := range k.owned.All() { // those that would be due next share the transaction
				due = due.With(id, due.Has(id) || r.leases[id].end != g.permits[id].lease)
			}
			g.permit(due, &r)
		}
	}
	stored := g.catchUp()
	newest, now := k.newestRequest(), k.now()
	var lapsed slot.Set
	for id := range k.owned.All() {
		p, l, until := &g.permits[id], newest.leases[id], r.leases[id].end
		ends := before[id].end
		endedInLease := ends != 0 && now >= ends && l.since < ends && ends < l.end
		renewed := l.end > before[id].granted || p.end > ends
		if g.enabled && endedInLease && renewed {
			// A stall can outlast the lease. If the lapse were dated now, the record would count the stall as service.
			g.slotLapses[id] = Lapse{From: ends, To: min(now, l.end)}
			lapsed |= slot.Of(id)
		}
		outlasts := !stored.Has(id) && p.granted > until // the kernel has refused to shorten it
		if now >= min(p.end, l.end) || outlasts {
			k.released[id], lost = until, lost|slot.Of(id)
		}
	}
	if lapsed != 0 {
		g.lapses++
		g.lapsed = lapsed
		g.stillShut = g.stillShut&^lapsed | lapsed&lost
		lapse, _ := g.lastLapse()
		k.log.Warn("the fence shut during a valid lease, because its renewal came too late", "late", lapse)
	}
	k.demote(lost)
}

// A Lapse is a time, since boot, in which the fence of a slot was shut during a valid lease.
type Lapse struct{ From, To time.Duration }

// endLapse extends the lapses of these slots until now, if they have stayed shut during an unbroken lease.
func (g *guard) endLapse(opened slot.Set, r *request) {
	for id := range (opened & g.stillShut).All() {
		if r.leases[id].since <= g.slotLapses[id].From {
			g.slotLapses[id].To = g.now()
		}
	}
	g.stillShut &^= opened
}

// lastLapse returns the length and the end of the last lapse, for the slot that it has hit hardest.
func (g *guard) lastLapse() (length, end time.Duration) {
	for id := range g.lapsed.All() {
		l := g.slotLapses[id]
		length = max(length, l.To-l.From)
		end = max(end, l.To)
	}
	return length, end
}
