package vip

import (
	"cmp"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
)

// maxPlanAge is how long a plan stands while the kernel reports no change. With a thousand VIPs, a new one takes
// milliseconds. The kernel reports each change of an interface or an address, but not those of sysctl arp_ignore.
const maxPlanAge = 10 * time.Second

// reconcile is a scan: it compares the host with the request, and updates the fence and the addresses. A host that
// becomes the owner reuses a recent scan and schedules a new one for afterwards, because changes in the last
// minScanInterval may be missing.
func (k *Keeper) reconcile(r request, active slot.Set) {
	k.mu.Lock()
	requested := k.hostChanged
	k.hostChanged = false
	k.mu.Unlock()
	unchanged := k.hostCurrent && !requested
	reuse := unchanged && active&^k.scanned != 0 && k.now() < k.nextScan
	stands := unchanged && active == k.scanned && r.version == k.scannedVersion && k.now() < k.planned+maxPlanAge &&
		k.plan.settled() && len(k.failures) == 0 && k.guard.built && len(k.guard.leftovers.suspects) == 0
	k.filled &= k.scanned & active
	k.scanned, k.scannedVersion = active, r.version
	wasOwner := k.owned != 0
	if reuse {
		defer k.scanSoon()
	} else {
		k.lastScan = k.now()
		k.nextScan = k.lastScan + scanRetry
		if !stands && (!k.readHost() || wasOwner && !k.guard.built) {
			k.ready = 0
			return
		}
	}
	recorded, _ := k.recorder.current()
	hops, hopsErr := k.gateways.current()
	var refused []fault.Fault
	if !stands {
		all := withPrimaryNames(k.host, r.all)
		k.plan = makePlan(k.host, all, active, policy{allow: k.allow, recorded: recorded, admitted: k.guard.admitted.VIPs, hops: hops, covered: k.guard.covered, held: k.held})
		k.noteReclaimed()
		k.plan.all, k.plan.uplinks, k.planned = all, linksFor(k.host, all), k.lastScan
		k.countVIPs(all)
		k.routing.accepted, refused = planRouting(k.host, all, k.allow)
	}
	r.all = k.plan.all
	blocked, conflictsErr := k.conflicts.check(k.routing.accepted)
	k.plan.problems = slices.Concat(k.plan.problems, refused, blocked)
	covered := k.guard.ensure() && (stands || k.guard.cover(r, k.plan))
	if !covered { // no address without a covering fence
		k.plan.add = slices.DeleteFunc(k.plan.add, func(a Address) bool { return !k.owns(a.Addr()) || !k.guard.covers(a.Addr()) })
		k.plan.displace, k.ready = nil, 0
	}
	if covered && r.version > 0 && r.server != nil && (!stands || len(r.server.VIPs) > 0) { // otherwise a real server carries on as before startup
		k.serveLocally(r)
	}
	if r.version > 0 && !stands {
		k.recorder.set(k.guard.addressesToRecord(r.all, k.plan))
	}
	k.failures.set(fault.VIPAnnouncements, cmp.Or(k.announcer.Listen(k.plan.uplinks), k.announcer.Receive(k.owned != 0)))
	if covered {
		k.ready = active
		k.promote(active)
	}
	k.apply(k.plan, stands)
	k.filled = k.ready
	if k.owned != 0 || active == 0 { // a takeover does not wait for this
		k.guard.keepUp(k.choice, k.plan.uplinks, k.runBlocking)
	}
	k.failures.set(fault.VIPRoutes, cmp.Or(hopsErr, k.routing.err, conflictsErr))
	if len(k.failures) == 0 {
		k.nextScan = min(k.lastScan+maxScanInterval, k.now()+k.untilBeat(maxScanInterval))
	}
}

// reclaimNote is how long the status mentions that another program had made a VIP permanent.
const reclaimNote = 10 * time.Minute

// noteReclaimed adds the last such VIP to the problems of the plan. The next renewal leaves no other trace.
func (k *Keeper) noteReclaimed() {
	if list := k.plan.reclaimed; len(list) > 0 {
		k.reclaimed, k.reclaimedUntil, k.expires = list[0], k.now()+reclaimNote, 0
	}
	if k.now() < k.reclaimedUntil {
		k.plan.problems = append(k.plan.problems, k.reclaimed.fault(fault.VIPReclaimed, "another program had made the address permanent; the agent has restored its lifetime"))
	}
}

// readHost reads the interfaces and addresses of the host and reports whether that succeeded.
func (k *Keeper) readHost() bool {
	var h host.Snapshot
	var err error
	k.runBlocking(func() { h, err = k.network.Read() })
	k.failures.set(fault.VIPAddresses, err)
	k.hostCurrent = err == nil
	if k.hostCurrent {
		before := k.host
		k.host, k.routed = h, routedLinks(h)
		k.announceRewired(before)
	}
	return k.hostCurrent
}
