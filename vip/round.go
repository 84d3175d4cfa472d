package vip

import (
	"maps"
	"net/netip"
	"runtime"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/fault"
)

const (
	// maxScanInterval is the longest time between two scans of the host. A VIP or a fence that
	// another program removed is restored within this time.
	maxScanInterval = time.Second
	// minScanInterval is the shortest time between two scans, for hosts whose interfaces change all
	// the time.
	minScanInterval = 50 * time.Millisecond
	// scanRetry is the time between a failed scan and the next one.
	scanRetry = 250 * time.Millisecond
	// preparedCheckInterval is the longest time between two checks of the fence while the host is
	// prepared.
	preparedCheckInterval = 10 * time.Millisecond
	// removalGrace is how long the removal of addresses without a fence may take before the fence
	// is built.
	removalGrace = 5 * time.Millisecond
)

// ownerState belongs to the owner of the VIPs, or to a host that is preparing to become one.
type ownerState struct {
	scannedActive bool // the last scan was for an owner or a prepared host
	ready         bool // after that scan the fence may be opened
	owner         bool // the fence was opened and the lease has not ended
	adding        bool // the kernel is adding addresses that held still lacks
	held          map[netip.Addr]Address
	heldList      []netip.Addr  // the keys of held, sorted; nil after a change
	expires       time.Duration // no address in held expires before this time
	newestIPv6    netip.Addr    // the IPv6 VIP that was added last
	schedule      schedule
	nextBurst     time.Duration // no announcement is sent before this time
}

// round does everything that is due and returns the time until the next round.
func (k *Keeper) round() time.Duration {
	if !k.guard.built && len(k.held) == 0 {
		recorded, _ := k.recorder.current()
		k.guard.adopt(recorded)
	}
	r := k.newestRequest()
	switch now := k.now(); {
	case now < r.leaseEnd:
		k.serve(r)
	case now < r.prepareUntil && k.guard.state == FenceShut:
		k.prepare(r)
	default:
		k.standby(r)
	}
	k.relay.tend(k.owner, r.leaseEnd)
	k.publish()
	return k.untilNextRound()
}

// shutdown is the last round.
func (k *Keeper) shutdown() {
	r := k.newestRequest()
	r.leaseEnd, r.prepareUntil, k.nextScan, k.hostCurrent = 0, 0, 0, false // forces a scan, which finds addresses that k.held lacks
	k.standby(r)
	k.publish()
	if len(k.held) > 0 {
		k.log.Error("VIPs are left on this host; they expire", "count", len(k.held), "within", maxAddressLifetime)
	}
	if k.choice != nil {
		if err := k.choice.rest(); err != nil {
			k.log.Info("the BPF fence stays, shut, until ipvs-ha release", "reason", err)
		}
	}
}

// serve makes this host the owner, or keeps it the owner. It renews the permit first, because the
// other steps may take a while.
func (k *Keeper) serve(r request) {
	if k.owner && !k.keepServing() {
		k.standby(r)
		return
	}
	if !k.owner && k.ready {
		k.promote()
		k.publish() // the scan below may take a long time
	}
	// A renewal would hide a change that another program has made to an address, so the scan comes first.
	scanned := k.scanDue(r, true) || k.scanRequested() && k.renewalDue(r, k.now()) && k.failures[fault.VIPAddresses] == nil
	if scanned {
		k.reconcile(r, true)
	}
	if k.owner {
		k.defend()
		k.announce(nil)
		k.renewAddresses(scanned)
	}
}

// prepare adds the VIPs before this host has the lease. The previous owner may still be serving, so
// prepare checks the fence before it adds addresses, afterwards, and in each round.
func (k *Keeper) prepare(r request) {
	k.demote()
	reliable := k.guard.reliable()
	if reliable && k.scanDue(r, true) {
		if k.reconcile(r, true); k.ready {
			k.renewAddresses(true)
		}
		reliable = k.owner || k.guard.reliable()
	}
	if !reliable || !k.ready {
		k.ready = false
		k.standby(r)
	}
}

// promote opens the fence. Missing addresses are added afterwards: each serves as soon as it is
// there, and packets for the others do not reach this host.
func (k *Keeper) promote() {
	began := k.now()
	if began >= k.newestRequest().leaseEnd {
		return
	}
	// Publish Opening before the permit. If the lease is withdrawn after this point, the agent sees
	// that this host may serve and waits for Resigned. If it was withdrawn before, newestRequest
	// below returns no lease.
	k.mu.Lock()
	k.status.Opening = true
	k.mu.Unlock()
	r := k.newestRequest()
	if k.guard.distrusted() && began >= r.leaseEnd-r.early || !k.guard.ensure() || !k.guard.permit(r.leaseEnd) {
		k.guard.deadline.close()
		if k.guard.distrusted() { // keepServing runs only for an owner, so nothing else would remove the addresses early
			k.releasedLease = r.leaseEnd
			k.wake.Send()
		}
		return
	}
	k.owner, k.relay.receives = true, false
	k.relay.tend(true, k.newestRequest().leaseEnd)
	k.schedule = schedule{}
	for a := range k.held {
		k.schedule.start(a, began, k.timing)
	}
	k.announce(nil)
	k.trackForeign()
	k.log.Info("this host is now the owner of the VIPs", "addresses", len(k.plan.add)+len(k.plan.held), "for", k.guard.permitEnd-k.now())
}

// standby makes this host a standby. It shuts the fence first, because another host may be waiting for
// that, and then removes the addresses. If the host has not changed since the last scan, the known
// addresses are removed without a new scan, which takes longer than the removal. The scan follows a
// moment later, or at once if there is no fence.
func (k *Keeper) standby(r request) {
	k.demote()
	if k.relay.receives {
		k.relay.receives = false
		k.guard.withdraw()
	}
	current := k.scannedActive && !k.scanRequested()
	if current || !k.guard.built {
		held := slices.SortedFunc(maps.Values(k.held), func(a, b Address) int { return a.Addr().Compare(b.Addr()) })
		for batch := range slices.Chunk(held, maxBatch) {
			k.applyBatch(removeAddress, batch, nil)
		}
	}
	if current && k.guard.built && k.guard.enabled {
		k.route()
		k.scannedActive, k.ready, k.planned = false, false, -maxPlanAge
		k.nextScan = min(k.nextScan, k.now()+minScanInterval)
	}
	if k.scanDue(r, false) || len(k.held) > 0 {
		k.reconcile(r, false)
	}
}

// demote shuts the fence and publishes that at once. The goroutine that waits for it runs first, so
// that another host can open its fence.
func (k *Keeper) demote() {
	wasOwner := k.owner
	k.owner, k.schedule = false, schedule{}
	k.guard.deadline.close()
	if k.guard.trusted() {
		k.relay.relayAll() // before the fence is shut, so that no packet is lost
	}
	if k.guard.state != FenceShut {
		k.guard.withdraw()
	}
	if wasOwner {
		k.publish()
		runtime.Gosched()
		k.trackForeign()
		k.log.Info("this host is no longer the owner of the VIPs", "addresses", len(k.held))
	}
}

// runBlocking runs do, a kernel request about interfaces or addresses. Such requests wait for the
// kernel's RTNL lock, which other programs can hold for seconds. Until do returns, runBlocking
// renews or ends the owner's permit and sends announcements, and an owner whose lease returns serves again. If do removes addresses without a
// fence and takes longer than removalGrace, runBlocking builds the fence.
func (k *Keeper) runBlocking(do func()) {
	if !k.owner && k.guard.built {
		do()
		return
	}
	done := make(chan struct{})
	go func() { defer close(done); do() }()
	for wasOwner := k.owner; k.owner || wasOwner && k.guard.trusted(); {
		next := maxScanInterval
		if k.owner {
			k.announce(done)
			next = k.nextOwnerTask() - k.now()
		}
		timer := time.NewTimer(max(next, time.Millisecond))
		select {
		case <-done:
			timer.Stop()
			k.wake.Send() // replaces a ping that the loop above received
			return
		case <-k.wake:
		case <-timer.C:
		}
		timer.Stop()
		if !k.owner {
			k.promote()
			k.publish()
		} else if !k.keepServing() {
			k.demote()
		}
	}
	if !k.guard.built {
		timer := time.NewTimer(removalGrace)
		select {
		case <-done:
		case <-timer.C:
			k.guard.build()
		}
		timer.Stop()
	}
	<-done
	k.wake.Send()
}

// scanDue reports whether a scan is due.
func (k *Keeper) scanDue(r request, active bool) bool {
	now := k.now()
	return active != k.scannedActive || r.version != k.scannedVersion || now >= k.nextScan || k.scanRequested() && !k.prepared(r) && now >= k.lastScan+minScanInterval
}

// prepared reports whether this host has everything it needs and is waiting for the lease. While it
// waits, changes do not trigger scans: many are its own, and a scan would delay the takeover.
func (k *Keeper) prepared(r request) bool { return k.ready && !k.owner && k.now() >= r.leaseEnd }

// untilNextRound returns the time until the next round, unless a ping arrives first.
func (k *Keeper) untilNextRound() time.Duration {
	at, r := k.nextScan, k.newestRequest()
	switch {
	case k.prepared(r):
		at = min(at, k.now()+preparedCheckInterval)
	case !k.owner && k.guard.built && k.guard.state == FenceUnknown: // the fence must be shut
		at = min(at, k.now()+minScanInterval)
	case k.scanRequested():
		at = min(at, k.lastScan+minScanInterval)
	}
	if k.scannedActive || k.now() < r.prepareUntil {
		at = min(at, r.end())
	}
	if k.owner {
		at = min(at, k.nextOwnerTask())
	}
	if k.owner && k.renewalDue(r, k.now()) && k.failures[fault.VIPAddresses] == nil { // the lease has grown during this round
		at = 0
	}
	if k.relay.until != 0 {
		at = min(at, k.relay.until)
	}
	return max(at-k.now(), time.Millisecond)
}

// nextOwnerTask returns when the owner has to renew, check or announce something.
func (k *Keeper) nextOwnerTask() time.Duration {
	at := k.guard.permitEnd
	if r := k.newestRequest(); r.leaseEnd > k.now() {
		at = min(at, k.guard.nextCheck(r), k.guard.nextRefresh())
		if due := k.guard.permitDue(r.leaseEnd); due != 0 {
			at = min(at, due)
		}
	}
	if announce, ok := k.nextAnnouncement(); ok {
		at = min(at, announce)
	}
	return at
}

func (s *ownerState) nextAnnouncement() (at time.Duration, ok bool) {
	at, ok = s.schedule.next()
	return max(at, s.nextBurst), ok
}
