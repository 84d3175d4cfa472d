package vip

import (
	"maps"
	"net/netip"
	"runtime"
	"slices"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/slot"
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

// ownerState belongs to the owner of slots, or to a host that is preparing to become one. Such slots are active.
type ownerState struct {
	scanned    slot.Set               // the active slots of the last scan
	ready      slot.Set               // after that scan they may be opened
	filled     slot.Set               // and it has finished adding their addresses
	owned      slot.Set               // they were opened, and their leases have not ended
	adding     slot.Set               // the kernel is adding addresses of theirs that held still lacks
	held       map[netip.Addr]Address // nil before the first scan
	heldFor    map[netip.Addr]slot.ID // the slot for which each is on the host, or is being added; slot.Waiting = unknown
	heldList   []netip.Addr           // the keys of held, sorted; nil after a change of held or heldFor
	heldCounts [slot.Count]int        // by heldFor, as of heldList
	expires    time.Duration          // no address in held expires before this time
	newestIPv6 [slot.Count]netip.Addr // the IPv6 VIP that was added last
	schedule   schedule
	nextBurst  time.Duration // no announcement is sent before this time
}

// round does everything that is due. It renews the permits first, because the other steps may take a while.
//
// A host that expects a lease adds the VIPs in advance. The previous owner may still be serving, so the fence is
// checked before the addresses are added, afterwards, and in each round.
func (k *Keeper) round() {
	if !k.guard.built && len(k.held) == 0 {
		recorded, _ := k.recorder.current()
		k.guard.adopt(recorded)
	}
	shut := k.guard.shutSlots()
	k.keepServing()
	r := k.newestRequest()
	leased, expected := r.at(k.now())
	k.demote(allSlots &^ leased)
	k.advance(k.ready & leased)
	if expected &= shut; expected != 0 && !k.guard.reliable() {
		expected = 0
	}
	scanned := k.arrange(r, leased|expected)
	if k.owned != 0 {
		k.defend()
		k.announce(nil)
	}
	if k.owned != 0 || scanned && k.ready != 0 {
		k.renewAddresses(scanned)
	}
	if expected &^= k.owned; expected&^k.ready != 0 || expected != 0 && scanned && !k.guard.reliable() {
		k.arrange(r, leased|k.owned)
	}
	k.tendRelays()
	k.confirm()
	k.publish()
}

// advance takes the newest placement, and opens those of the slots that have a lease. It publishes the result at once,
// because the next step may take a long time.
func (k *Keeper) advance(ready slot.Set) {
	k.place()
	tried := k.promote(ready)
	k.confirmWithoutScan()

	r := k.newestRequest()
	reopened := k.openedFor(&r) != k.opened
	if tried || reopened || k.newestMark() != k.status.Mark {
		k.publish()
	}
}

// shutdown is the last round.
func (k *Keeper) shutdown() {
	k.nextScan, k.hostCurrent = 0, false // forces a scan, which finds addresses that k.held lacks
	k.demote(allSlots)
	k.arrange(k.newestRequest(), 0)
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

// arrange gives the host the addresses of the active slots, and no others. It reports whether that took a scan. The
// other slots must have been demoted. If the host has not changed since the last scan, their known addresses are
// removed without a new scan, which takes longer than the removal. The scan follows a moment later, or at once if
// there is no fence.
func (k *Keeper) arrange(r request, active slot.Set) bool {
	k.endReceiving(&r, active)
	k.ready &= active
	ended := k.scanned&^active != 0
	current := ended && !k.scanRequested()
	if current || !k.guard.built {
		k.removeOutside(active)
	}
	if current && k.guard.built && k.guard.enabled {
		k.route()
		k.scanned, k.planned = k.scanned&active, -maxPlanAge
		k.nextScan = min(k.nextScan, k.now()+minScanInterval)
	}
	now := k.now()
	leased, _ := r.at(now)
	due := active != k.scanned || r.version != k.scannedVersion || now >= k.nextScan || now >= k.nextRequestedScan(&r) ||
		(ended || active == 0) && len(k.heldOutside(active)) > 0 ||
		// A renewal would hide a change that another program has made to an address, so the scan comes first.
		leased&active != 0 && k.scanRequested() && k.renewalDue(&r, now) && k.failures[fault.VIPAddresses] == nil
	if due {
		k.reconcile(r, active)
	}
	return due
}

// promote opens those of the slots that have a lease, and reports whether there were any. Missing addresses are added
// afterwards: each serves as soon as it is there, and packets for the others do not reach this host.
func (k *Keeper) promote(ids slot.Set) bool {
	if ids &^= k.owned; ids == 0 || k.guard.placement.version == 0 { // until then, leftovers of any slot are in the default one
		return false
	}
	g, began := &k.guard, k.now()
	leased, _ := k.requested()
	if ids &= leased; ids == 0 {
		return false
	}
	// Publish Opening before the permit. If the lease is withdrawn after this point, the agent sees
	// that this host may serve and waits for Resigned. If it was withdrawn before, newestRequest
	// below returns no lease.
	k.publishOpening(ids)
	r, opened := k.newestRequest(), ids
	for id := range ids.All() {
		opened = opened.With(id, !g.distrusted() || began < r.leases[id].end-r.leases[id].early)
	}
	if opened != 0 && g.ensure() {
		opened = g.permit(opened, &r)
	} else {
		opened = 0
	}
	g.deadline.close(ids &^ opened)
	if g.distrusted() { // keepServing runs only for an owner, so nothing else would remove the addresses early
		for id := range (ids &^ opened).All() {
			k.released[id] = r.leases[id].end
			k.wake.Send()
		}
	}
	if opened == 0 {
		return true
	}
	g.endLapse(opened, &r)
	k.owned, k.relay.receives = k.owned|opened, k.relay.receives&^opened
	k.tendRelays()
	k.planAnnouncements(began)
	k.announce(nil)
	k.trackForeign()
	for id := range opened.All() {
		k.logOwner("this host is now the owner of the VIPs", id, slices.Concat(k.plan.add, k.plan.held), "for", g.permits[id].end-k.now())
	}
	return true
}

// demote shuts these slots and publishes that at once. The goroutine that waits for it runs first, so
// that another host can open its fence.
func (k *Keeper) demote(ids slot.Set) {
	g, wasOwned := &k.guard, k.owned&ids
	k.owned &^= ids
	g.deadline.close(ids)
	if g.trusted() {
		k.relay.relayAll(ids) // before the fence is shut, so that no packet is lost
	}
	g.withdraw(ids & (g.open | g.unknown))
	if wasOwned == 0 {
		return
	}
	k.publish()
	runtime.Gosched()
	k.trackForeign()
	for id := range wasOwned.All() {
		k.logOwner("this host is no longer the owner of the VIPs", id, slices.Collect(maps.Values(k.held)))
	}
}

// logOwner logs a change of a slot's owner. The Keeper does not know the names of groups, so an address stands for one.
func (k *Keeper) logOwner(message string, id slot.ID, among []Address, args ...any) {
	among = slices.DeleteFunc(among, func(a Address) bool { return k.slotOf(a.Addr()) != id })
	if id != slot.Default {
		if message += " of a group"; len(among) > 0 {
			args = append(args, "first", slices.MinFunc(among, Address.compare).Addr())
		}
	}
	k.log.Info(message, append([]any{"addresses", len(among)}, args...)...)
}

// runBlocking runs do, a kernel request about interfaces or addresses. Such requests wait for the
// kernel's RTNL lock, which other programs can hold for seconds. Until do returns, runBlocking
// renews or ends the owner's permits and sends announcements, and an owner whose lease returns serves again. If do removes addresses without a
// fence and takes longer than removalGrace, runBlocking builds the fence.
func (k *Keeper) runBlocking(do func()) {
	if k.owned == 0 && k.guard.built {
		do()
		return
	}
	done := make(chan struct{})
	go func() { defer close(done); do() }()
	for wasOwned := k.owned; k.owned != 0 || wasOwned != 0 && k.guard.trusted(); {
		k.announce(done)
		now := k.now()
		timer := time.NewTimer(max(min(k.nextPermitTask(), k.nextAnnouncement(), now+maxScanInterval)-now, time.Millisecond))
		select {
		case <-done:
			timer.Stop()
			k.wake.Send() // replaces a ping that the loop above received
			return
		case <-k.wake:
		case <-timer.C:
		}
		timer.Stop()
		if k.keepServing(); k.guard.trusted() {
			k.advance(k.ready | wasOwned)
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

// waiting returns the slots for which this host has everything it needs, except the lease.
func (k *Keeper) waiting(r *request) slot.Set {
	_, expected := r.at(k.now())
	return k.ready & k.filled & expected &^ k.owned
}

// nextRequestedScan returns when a change of the host triggers a scan. It does not while the host owns nothing and waits
// for a lease: many changes are its own, and a scan would delay the takeover. r is the request that the round has acted
// on: by a newer one, the wait would be over before the fence is open.
func (k *Keeper) nextRequestedScan(r *request) time.Duration {
	if !k.scanRequested() || k.owned == 0 && k.waiting(r) != 0 {
		return host.Forever
	}
	return k.lastScan + minScanInterval
}

// nextChore returns when the next round is due for anything but a permit, unless a ping arrives first.
func (k *Keeper) nextChore() time.Duration {
	r, now := k.newestRequest(), k.now()
	at := min(k.nextScan, k.nextRequestedScan(&r), k.nextAnnouncement(), k.relay.nextEnd())
	if k.waiting(&r) != 0 {
		at = min(at, now+preparedCheckInterval)
	}
	if k.guard.built && k.guard.unknown&^k.owned != 0 { // they must be shut
		at = min(at, now+minScanInterval)
	}
	_, expected := r.at(now)
	for id := range ((k.scanned | expected) &^ k.owned).All() {
		at = min(at, r.leases[id].last())
	}
	if k.owned != 0 && k.renewalDue(&r, now) && k.failures[fault.VIPAddresses] == nil { // a lease has grown during this round
		at = 0
	}
	return at
}

func (s *ownerState) nextAnnouncement() time.Duration {
	if at, ok := s.schedule.next(); ok {
		return max(at, s.nextBurst)
	}
	return host.Forever
}
